#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/endpoint.hpp"
#include "base/io/firewall/rule.hpp"
#include "base/io/netlink.hpp"
#include "base/result.hpp"
#include "network/core/node_file.hpp"
#include "network/core/tunnel_plan.hpp"
#include "network/io/overlay/container_links.hpp"

/// Checks the parts of a container's packet path that muster does not own, and so only reports.
namespace muster::network {

struct PathProblem {
  std::string description;
  std::string remedy;
  friend bool operator==(const PathProblem&, const PathProblem&) = default;
};

/// The kernel uses the larger of an interface's value and that of `all`. Loose mode is 2.
bool has_strict_rp_filter(const std::string& interface);

/// Reports disabled IP forwarding: globally, or on an interface that container traffic arrives on.
/// `self` is the node's address.
std::vector<PathProblem> check_forwarding(const NodeFile& node, const IpAddress& self,
                                          const std::vector<LocalContainer>& containers);

/// Reports an interface MTU that leaves too little room for container packets. `link_mtu` is the
/// MTU of the interface that has the address `self`, or 0 if it is unknown.
std::optional<PathProblem> check_mtu(const std::vector<ContainerNetwork>& networks,
                                     const IpAddress& self, std::uint32_t link_mtu);

/// Reports routing rules, such as a VPN's, that take precedence over the overlay's routes.
std::vector<PathProblem> check_policy_routing(netlink::Socket& socket, const NodeFile& node,
                                              const TunnelPlan& plan,
                                              const std::vector<LocalContainer>& containers);

/// The conditions of an accept rule, in both syntaxes.
struct AcceptRule {
  std::string iptables;
  std::string nft;
};

struct RequiredFlow {
  std::string description;
  firewall::Packet packet;
  std::vector<AcceptRule> rules;
};

/// Reports each firewall chain that drops any of the flows, with the rules to add. Reports nothing
/// if the firewall is unreadable.
std::vector<PathProblem> check_firewall(const std::vector<RequiredFlow>& flows,
                                        bool suggest_forward_accept = false);

struct FirewallCheck {
  IpAddress self;
  std::uint16_t agent_port = 0;         // of the local Mesos agent, which executors connect to
  bool suggest_forward_accept = false;  // whether setting lb.forward_accept would help
  bool direct = false;                  // checks the traffic on direct routes instead
};

/// The same for the traffic of the overlay's containers.
std::vector<PathProblem> check_firewall(const NodeFile& node, const FirewallCheck& check);

/// Reports the settings and firewall chains that would drop traffic on direct routes through
/// `node.direct_interface`. A probe cannot find these, because it ends at the node. Skips
/// the firewall if `check` is empty.
std::vector<PathProblem> check_direct_routing(const NodeFile& node,
                                              std::optional<FirewallCheck> check);

}  // namespace muster::network
