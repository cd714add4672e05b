#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/app.hpp"

/// The parts of network policy that several features must agree on.
namespace muster {

/// Labels of a container's NetworkInfo.
inline constexpr std::string_view kGroupLabel = "MUSTER_GROUP";
inline constexpr std::string_view kAllowLabel = "MUSTER_ALLOW";

/// Returns the key under which Task::edge_labels has the task's group in a network. Every release
/// replicates that map unchanged. The network is empty for a label that is on the task instead of a
/// network, and therefore has no effect.
inline std::string group_key(std::string_view network) {
  return std::string{kGroupLabel}.append("/").append(network);
}

inline bool has_group_label(const Labels& labels) {
  if (labels.empty()) return false;
  const std::string prefix = group_key("");
  const auto first = labels.lower_bound(prefix);
  return first != labels.end() && first->first.starts_with(prefix);
}

/// Policy lets the load balancer's probes pass, and recognizes them by a node's address, these
/// source ports and a high TTL. Binding the ports requires CAP_NET_BIND_SERVICE, and the kernel
/// never picks them when it masquerades a container.
inline constexpr std::uint16_t kFirstProbePort = 512;
inline constexpr std::uint16_t kLastProbePort = 599;
inline constexpr std::uint8_t kProbeTtl = 255;
inline constexpr std::uint8_t kMinProbeTtl = 240;  // on arrival

}  // namespace muster
