#pragma once

#include <cstdint>
#include <string>

namespace muster {

/// The result of checking one prerequisite of the host: one line of `muster check`.
struct PreflightResult {
  enum class Level : std::uint8_t { good, advice, missing };
  Level level = Level::good;
  std::string what;         // the prerequisite and its state
  std::string remedy = {};  // the fix; empty if none is needed
};

}  // namespace muster
