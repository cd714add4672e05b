#include "network/io/policy/policy_connections.hpp"

#include <algorithm>
#include <cerrno>
#include <map>
#include <netinet/in.h>
#include <optional>
#include <set>
#include <utility>

#include <linux/netfilter/nf_conntrack_tcp.h>
#include <linux/netfilter/nfnetlink_conntrack.h>

#include "base/io/conntrack.hpp"
#include "base/io/nft/fields.hpp"
#include "base/io/nft/tables.hpp"
#include "base/io/rtnetlink.hpp"
#include "base/policy_labels.hpp"
#include "network/io/policy/egress_filter.hpp"
#include "network/io/policy/policy_schema.hpp"
#include "network/io/rules_schema.hpp"

namespace muster::network {
namespace {

/// Bounds the memory of one call.
constexpr std::size_t kMaxDeniedFlows = 100'000;

/// Returns the node's own addresses and the ranges behind its local bridges. The rules recognize
/// these callers by their interface, which conntrack does not record.
Result<std::vector<Prefix>> find_local_caller_ranges(const NodeFile& node, Family family) {
  auto socket = netlink::Socket::open(NETLINK_ROUTE);
  if (!socket) return socket.error();
  const auto bridges = rtnl::links(*socket, "bridge");
  if (!bridges) return bridges.error();
  std::set<std::uint32_t> local_bridges;
  for (const rtnl::Link& bridge : *bridges) {
    if (std::ranges::count(node.uplink_bridges, bridge.name) == 0)
      local_bridges.insert(bridge.index);
  }
  const auto is_local = [&local_bridges](const rtnl::Route& route) {
    return route.destination.length > 0 &&
           (route.type == RTN_LOCAL || local_bridges.contains(route.link));
  };
  const auto routes = rtnl::routes(*socket, family, {.keep = is_local});
  if (!routes) return routes.error();
  std::vector<Prefix> ranges;
  for (const rtnl::Route& route : *routes) ranges.push_back(route.destination);
  return ranges;
}

std::optional<policy_schema::Connection> connection_of(netlink::Bytes flow, Family family) {
  const auto source_of = [&](std::uint16_t tuple) {
    return conntrack::flow_end(netlink::find(flow, tuple).value, family, IPPROTO_TCP,
                               conntrack::FlowEnd::source);
  };
  auto client = source_of(CTA_TUPLE_ORIG);
  auto server = source_of(CTA_TUPLE_REPLY);
  if (!client || !server) return std::nullopt;
  if (client->port.number() < policy_schema::kFirstEphemeralPort &&
      server->port.number() >= policy_schema::kFirstEphemeralPort &&
      conntrack::tcp_info(flow).has_missed_handshake) {
    std::swap(client, server);
  }
  return policy_schema::Connection{.server = *server, .client = *client};
}

/// Returns the client's destination before DNAT. It is unknown if conntrack has mistaken the server
/// for the client.
Endpoint original_destination(netlink::Bytes flow, Family family,
                              const policy_schema::Connection& connection) {
  const auto end_of = [&](conntrack::FlowEnd end) {
    return conntrack::flow_end(netlink::find(flow, CTA_TUPLE_ORIG).value, family, IPPROTO_TCP, end);
  };
  if (end_of(conntrack::FlowEnd::source) != connection.client) return connection.server;
  return end_of(conntrack::FlowEnd::destination).value_or(connection.server);
}

bool can_carry_data(netlink::Bytes flow) {
  const int state = conntrack::tcp_info(flow).state;
  return state != TCP_CONNTRACK_TIME_WAIT && state != TCP_CONNTRACK_CLOSE;
}

/// Deletes the flows even if the connections cannot be added to the set of revoked connections.
Result<void> revoke_flows(netlink::Socket& socket, Family family,
                          const std::vector<std::vector<std::uint8_t>>& flows) {
  std::vector<policy_schema::Connection> connections;
  for (const auto& flow : flows) {
    const auto connection = connection_of(flow, family);
    if (connection && can_carry_data(flow)) connections.push_back(*connection);
  }
  Result<void> revoked;
  if (!connections.empty()) {
    netlink::Writer out;
    nft::begin_batch(out, socket.next_sequence());
    policy_schema::Writer{out, socket, family}.revoke(connections);
    revoked = nft::commit(socket, out);
  }
  for (const auto& flow : flows) {
    const auto done = conntrack::delete_flow(socket, family, flow);
    if (!done && done.error().value() != ENOENT) return done;
  }
  return revoked;
}

enum class FlowVerdict : std::uint8_t { allowed, own_node, audited, denied };

/// Applies the policy to open connections.
class FlowFilter {
 public:
  FlowFilter(const PolicyEnforcer::Settings& settings, const std::vector<ContainerFile>& containers,
             const Memberships& remote, const RemoteContainers& protected_remote)
      : settings_{settings},
        remote_{remote},
        protected_remote_{protected_remote},
        egress_{settings, protected_remote} {
    for (const ContainerFile& file : containers) {
      const auto policy = policy_of(settings.node, file);
      for (const auto& address : {std::optional{file.address}, file.address6}) {
        if (!address) continue;
        local_.emplace(*address, file.group);
        if (policy) policies_.emplace(*address, *policy);
      }
    }
    for (const auto& [address, container] : protected_remote) {
      const auto& policy = container.outside_policy;
      if (!container.bypasses_host_ports || !policy || policy->audit) continue;
      for (const auto& [host, target] :
           host_port_targets(address, container, Protocol::tcp, settings.nodes)) {
        if (!unidentified_allowed_by(*policy, Protocol::tcp, target)) closed_ports_.insert(host);
      }
    }
  }

  bool is_empty() const {
    return policies_.empty() && protected_remote_.empty() && !settings_.node.policy_default_deny &&
           settings_.node.policy_egress_deny.empty();
  }

  FlowVerdict verdict(const policy_schema::Connection& connection, const Endpoint& original,
                      const std::vector<Prefix>& local_ranges) {
    const auto& [server, client] = connection;
    const NodeFile& node = settings_.node;
    const bool enforces = node.policy_mode == PolicyMode::enforce;
    // The list of local containers may lack one that has just started.
    if (is_plugin_address(node, client.address) && !local_.contains(client.address)) {
      return FlowVerdict::allowed;
    }
    if (is_blocked(connection, original))
      return enforces ? FlowVerdict::denied : FlowVerdict::audited;
    // The server's node cannot tell such a masqueraded connection from one of this node's own.
    if (enforces && closed_ports_.contains(server) && local_.contains(client.address)) {
      return FlowVerdict::denied;
    }
    const auto has_client = [&connection](const Prefix& range) {
      return range.contains(connection.client.address);
    };
    const bool is_overlay = is_overlay_address(node, client.address);
    const bool is_own_node = settings_.own.contains(client.address) ||
                             (!is_overlay && std::ranges::any_of(local_ranges, has_client));
    const Policy* const policy = find_policy(server.address, !is_overlay && !is_own_node);
    if (policy == nullptr || settings_.relays.contains(client.address)) return FlowVerdict::allowed;
    const Caller caller = identify_caller(settings_, client.address, group_of(client.address));
    const std::uint16_t port = client.port.number();
    if (caller.is_node && port >= kFirstProbePort && port <= kLastProbePort) {
      return FlowVerdict::allowed;
    }
    if (is_own_node) return FlowVerdict::own_node;
    if (allowed_by(*policy, node.policy_always, caller, Protocol::tcp, server.port)) {
      return FlowVerdict::allowed;
    }
    return enforces && !policy->audit ? FlowVerdict::denied : FlowVerdict::audited;
  }

 private:
  bool is_blocked(const policy_schema::Connection& connection, const Endpoint& original) {
    const auto& [server, client] = connection;
    return EgressFilter::applies_to(settings_, client.address) &&
           egress_.find_block(group_of(client.address), {Protocol::tcp, original, server}) !=
               nullptr;
  }

  const Policy* find_policy(const IpAddress& server, bool is_outside_client) const {
    if (const auto local = policies_.find(server); local != policies_.end()) return &local->second;
    if (settings_.node.policy_default_deny && is_in_own_subnet(settings_.node, server) &&
        !is_plugin_address(settings_.node, server) && !settings_.own.contains(server)) {
      return &default_policy_;  // a Docker container that Mesos has not reported
    }
    const auto remote = protected_remote_.find(server);
    if (!is_outside_client || remote == protected_remote_.end()) return nullptr;
    return remote->second.outside_policy ? &*remote->second.outside_policy : nullptr;
  }

  std::string group_of(const IpAddress& address) const {
    for (const Memberships* members : {&local_, &remote_}) {
      if (const auto found = members->find(address); found != members->end()) return found->second;
    }
    return {};
  }

  const PolicyEnforcer::Settings& settings_;
  const Memberships& remote_;
  const RemoteContainers& protected_remote_;
  EgressFilter egress_;
  Memberships local_;
  std::map<IpAddress, Policy> policies_;
  Policy default_policy_;
  std::set<Endpoint> closed_ports_;  // other nodes' host ports that deny unidentified callers
};

}  // namespace

Result<SweepResult> sweep_connections(netlink::Socket& socket,
                                      const PolicyEnforcer::Settings& settings,
                                      const std::vector<ContainerFile>& containers,
                                      const Memberships& remote,
                                      const RemoteContainers& protected_remote) {
  SweepResult result;
  FlowFilter filter{settings, containers, remote, protected_remote};
  if (filter.is_empty()) return result;
  for (const Family family : families_in_use(settings.node)) {
    const auto local_ranges = find_local_caller_ranges(settings.node, family);
    if (!local_ranges) return local_ranges.error();
    std::vector<std::vector<std::uint8_t>> flows;
    const auto read = conntrack::each_flow(socket, family, IPPROTO_TCP, [&](netlink::Bytes flow) {
      const auto connection = connection_of(flow, family);
      if (!connection) return;
      const FlowVerdict verdict = filter.verdict(
          *connection, original_destination(flow, family, *connection), *local_ranges);
      if (verdict == FlowVerdict::denied) {
        if (flows.size() < kMaxDeniedFlows) flows.emplace_back(flow.begin(), flow.end());
      } else if (verdict != FlowVerdict::allowed && result.tolerated.size() < kMaxDeniedFlows &&
                 conntrack::tcp_info(flow).state == TCP_CONNTRACK_ESTABLISHED) {
        result.tolerated.insert(
            {connection->client.address, connection->server, Protocol::tcp,
             verdict == FlowVerdict::own_node ? CallerKind::own_node : CallerKind::client});
      }
    });
    if (!read) return read.error();
    if (const auto done = revoke_flows(socket, family, flows); !done) return done.error();
    result.ended += flows.size();
  }
  return result;
}

}  // namespace muster::network
