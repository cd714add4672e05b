#include "lb/core/return_mode.hpp"

#include <array>
#include <cstddef>

#include "lb/core/direct_return.hpp"

namespace muster::lb {

std::string_view to_string(MasqueradeReason reason) noexcept {
  constexpr std::array<std::string_view, 10> kNames{
      "disabled",          "cannot_relay", "task_node_cannot_relay", "ipv6",           "static_vip",
      "outside_vip_range", "canary",       "too_many_addresses",     "too_many_nodes", "pending"};
  return kNames[static_cast<std::size_t>(reason)];
}

std::string explain(const ReturnMode& mode) {
  if (!mode.reason) return {};
  switch (*mode.reason) {
    case MasqueradeReason::disabled:
      return "lb.direct_return is off on this node; set it on all nodes";
    case MasqueradeReason::cannot_relay:
      return "this node cannot relay connections; run `muster status` for the cause";
    case MasqueradeReason::task_node_cannot_relay:
      return (mode.node ? "node " + mode.node->to_string() : "a node without an IPv4 address") +
             " runs a task but cannot relay connections; run muster 0.9.0 or later with "
             "lb.direct_return and the same lb.outside there, and check its `muster status`";
    case MasqueradeReason::ipv6:
      return "IPv6 needs an IPv6 range in lb.outside, and muster 0.10.0 or later on all nodes";
    case MasqueradeReason::static_vip:
      return "the backends of a [[vip]] entry receive the connections, and are not tasks on nodes";
    case MasqueradeReason::outside_vip_range:
      return "the address is not in lb.vip_range_v4 or lb.vip_range_v6; use a named VIP";
    case MasqueradeReason::canary:
      return "the VIP has a canary, whose share direct return cannot apply, or it has a standby "
             "while a node runs muster 0.9.0";
    case MasqueradeReason::too_many_addresses:
      return "more than " + std::to_string(kMaxReturnAddresses) +
             " VIP addresses of this family have the option; remove it from some";
    case MasqueradeReason::too_many_nodes:
      return "the tasks of this address run on more than " + std::to_string(kMaxReturnNodes) +
             " nodes, or on more than 40 while a node runs muster 0.9.0; place them on fewer";
    case MasqueradeReason::pending:
      return "this node is still installing the rules";
  }
  return {};
}

}  // namespace muster::lb
