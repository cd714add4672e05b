#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/endpoint.hpp"

namespace muster::lb {

/// Why a VIP with the option `direct_return` masquerades. The names are part of the API.
enum class MasqueradeReason : std::uint8_t {
  disabled,
  cannot_relay,
  task_node_cannot_relay,
  ipv6,
  static_vip,
  outside_vip_range,
  canary,
  too_many_addresses,
  too_many_nodes,
  pending,
};
std::string_view to_string(MasqueradeReason reason) noexcept;

/// How this node handles outside clients' new connections to a VIP with the option `direct_return`.
struct ReturnMode {
  std::optional<MasqueradeReason> reason = {};  // empty while direct return is in effect
  std::optional<IpAddress> node = {};           // set for `task_node_cannot_relay`

  bool is_direct() const noexcept { return !reason; }
  friend bool operator==(const ReturnMode&, const ReturnMode&) = default;
};

/// Returns the cause of masquerading and its fix, or an empty string if the mode is direct.
std::string explain(const ReturnMode& mode);

}  // namespace muster::lb
