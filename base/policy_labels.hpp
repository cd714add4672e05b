#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/app.hpp"

/// The parts of network policy that several features must agree on.
namespace muster {

/// Labels of a container's NetworkInfo, or of its task.
inline constexpr std::string_view kGroupLabel = "MUSTER_GROUP";
inline constexpr std::string_view kAllowLabel = "MUSTER_ALLOW";

/// Returns the key under which Task::edge_labels has the task's group in a network. Every release
/// replicates that map unchanged. The network is empty for a label of the task itself.
inline std::string group_key(std::string_view network) {
  return std::string{kGroupLabel}.append("/").append(network);
}

/// The same for MUSTER_ALLOW. A publisher sets both keys or neither.
inline std::string allow_key(std::string_view network) {
  return std::string{kAllowLabel}.append("/").append(network);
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
/// The probes of `muster trace` and `muster connectivity` have only this TTL. Policy checks them as
/// usual, but does not count them as callers.
inline constexpr std::uint8_t kProbeTtl = 255;
inline constexpr std::uint8_t kMinProbeTtl = 240;  // on arrival

/// The packet priority of the segments with which a node wakes and resets the clients of ended
/// tasks. Policy lets them pass. A container cannot forge it, because the kernel clears the
/// priority of a packet that leaves a network namespace.
inline constexpr std::uint32_t kWakePriority = 0x6d750000;

}  // namespace muster
