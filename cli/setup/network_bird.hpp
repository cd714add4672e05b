#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace muster::config {
struct Config;
}

namespace muster::cli {

/// The options of `muster network bird`.
struct BirdArguments {
  std::uint32_t local_as = 0;
  std::uint32_t peer_as = 0;  // 0: the same as `local_as`
  std::vector<std::string> peers;
  bool vips = false;
  bool allow_public = false;
};

/// Prints a BIRD 2 configuration for this node. Returns kUsage, and prints nothing to stdout, if
/// the arguments are invalid or a range is public.
int network_bird(const config::Config& config, const BirdArguments& arguments);

}  // namespace muster::cli
