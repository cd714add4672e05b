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
  bool is_owned_chain = false;  // the cause is in a firewall table that muster cannot change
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

/// The conditions of an accept rule, in each syntax.
struct AcceptRule {
  std::string iptables;
  std::string nft;
  std::string firewalld = {};  // options of firewall-cmd; empty if it has no equivalent
};

/// Returns the rule for a range of destination ports.
AcceptRule accept_ports(Protocol protocol, std::uint16_t first, std::uint16_t last);

struct RequiredFlow {
  std::string description;
  firewall::Packet packet;
  std::vector<AcceptRule> rules;
};

/// How lb.forward_accept affects a check. It never opens a table that another program owns.
enum class ForwardAccept : std::uint8_t {
  ignored,    // it does not cover the flows, or its rules are already in place
  suggested,  // it is off, and would help
  assumed,    // it is on, so the daemon will add its rules
};

/// Reports each firewall chain that drops any of the flows, with the rules to add. Reports nothing
/// if the firewall is unreadable.
std::vector<PathProblem> check_firewall(const std::vector<RequiredFlow>& flows,
                                        ForwardAccept forward_accept = ForwardAccept::ignored);

struct FirewallCheck {
  struct Peer {
    Endpoint tunnel;
    Prefix subnet;
    friend bool operator==(const Peer&, const Peer&) = default;
  };

  IpAddress self;
  std::uint16_t agent_port = 0;  // of the local Mesos agent, which executors connect to; 0 skips it
  ForwardAccept forward_accept = ForwardAccept::ignored;
  bool direct = false;           // checks the traffic on direct routes instead
  std::vector<Peer> peers = {};  // the tunnel counts as blocked only if that holds for all of them
  friend bool operator==(const FirewallCheck&, const FirewallCheck&) = default;
};

/// The same for the traffic of the overlay's containers.
std::vector<PathProblem> check_firewall(const NodeFile& node, const FirewallCheck& check);

/// Reports the settings and firewall chains that would drop traffic on direct routes through
/// `node.direct_interface`. A probe cannot find these, because it ends at the node.
std::vector<PathProblem> check_direct_routing(const NodeFile& node, FirewallCheck check);

}  // namespace muster::network
