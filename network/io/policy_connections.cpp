#include "network/io/policy_connections.hpp"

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
#include "base/policy_labels.hpp"
#include "network/io/links.hpp"
#include "network/io/policy_schema.hpp"

namespace muster::network {
namespace {

/// Bounds the memory of one call.
constexpr std::size_t kMaxDeniedFlows = 100'000;

/// Returns the node's own addresses and the ranges behind its local bridges. The rules recognize
/// these callers by their interface, which conntrack does not record.
Result<std::vector<Prefix>> find_local_caller_ranges(const NodeFile& node, Family family) {
  auto socket = netlink::Socket::open(NETLINK_ROUTE);
  if (!socket) return socket.error();
  const auto bridges = links::bridges(*socket);
  if (!bridges) return bridges.error();
  std::set<std::uint32_t> local_bridges;
  for (const links::Link& bridge : *bridges) {
    if (std::ranges::count(node.uplink_bridges, bridge.name) == 0)
      local_bridges.insert(bridge.index);
  }
  std::vector<Prefix> ranges;
  const auto done =
      links::each_route(*socket, family, [&](const rtmsg& route, netlink::Bytes attributes) {
        const std::uint32_t link = netlink::find(attributes, RTA_OIF).u32().value_or(0);
        if (route.rtm_type != RTN_LOCAL && !local_bridges.contains(link)) return;
        netlink::Bytes destination = netlink::find(attributes, RTA_DST).value;
        if (const auto address = nft::read_address(destination, family)) {
          ranges.push_back(Prefix{*address, route.rtm_dst_len});
        }
      });
  if (!done) return done.error();
  return ranges;
}

std::optional<policy_schema::Connection> connection_of(netlink::Bytes flow, Family family) {
  const auto source_of = [&](std::uint16_t tuple) {
    return conntrack::flow_end(netlink::find(flow, tuple).value, family, IPPROTO_TCP,
                               conntrack::FlowEnd::source);
  };
  const auto client = source_of(CTA_TUPLE_ORIG);
  const auto server = source_of(CTA_TUPLE_REPLY);
  if (!client || !server) return std::nullopt;
  return policy_schema::Connection{.server = *server, .client = *client};
}

bool can_carry_data(netlink::Bytes flow) {
  const netlink::Bytes tcp =
      netlink::find(netlink::find(flow, CTA_PROTOINFO).value, CTA_PROTOINFO_TCP).value;
  const int state = netlink::find(tcp, CTA_PROTOINFO_TCP_STATE).u8().value_or(0);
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

/// Decides which flows to delete.
class FlowFilter {
 public:
  FlowFilter(const PolicyEnforcer::Settings& settings, const std::vector<ContainerFile>& containers,
             const Memberships& remote)
      : settings_{settings}, remote_{remote} {
    for (const ContainerFile& file : containers) {
      const auto policy = policy_of(file);
      for (const auto& address : {std::optional{file.address}, file.address6}) {
        if (!address) continue;
        local_.emplace(*address, file.group);
        if (policy && !policy->audit) policies_.emplace(*address, *policy);
      }
    }
  }

  bool protects(Family family) const {
    return std::ranges::any_of(
        policies_, [family](const auto& entry) { return entry.first.family() == family; });
  }

  bool is_denied(const policy_schema::Connection& connection,
                 const std::vector<Prefix>& local_ranges) const {
    const Endpoint& client = connection.client;
    const auto policy = policies_.find(connection.server.address);
    if (policy == policies_.end()) return false;
    const NodeFile& node = settings_.node;
    // The list of local containers may lack one that has just started.
    if (is_plugin_address(node, client.address) && !local_.contains(client.address)) return false;
    const auto has_client = [&client](const Prefix& range) {
      return range.contains(client.address);
    };
    if (!is_overlay_address(node, client.address) && std::ranges::any_of(local_ranges, has_client))
      return false;
    const Caller caller = identify_caller(settings_, client.address, group_of(client.address));
    const std::uint16_t port = client.port.number();
    if (caller.is_node && port >= kFirstProbePort && port <= kLastProbePort) return false;
    return !allowed_by(policy->second, node.policy_always, caller, Protocol::tcp,
                       connection.server.port);
  }

 private:
  std::string group_of(const IpAddress& address) const {
    for (const Memberships* members : {&local_, &remote_}) {
      if (const auto found = members->find(address); found != members->end()) return found->second;
    }
    return {};
  }

  const PolicyEnforcer::Settings& settings_;
  const Memberships& remote_;
  Memberships local_;
  std::map<IpAddress, Policy> policies_;
};

}  // namespace

Caller identify_caller(const PolicyEnforcer::Settings& settings, const IpAddress& address,
                       std::string group) {
  return {.address = address,
          .group = std::move(group),
          .is_own_node = settings.own.contains(address),
          .is_node = settings.nodes.contains(address),
          .is_edge = settings.edges.contains(address)};
}

Result<std::size_t> delete_denied_flows(netlink::Socket& socket,
                                        const PolicyEnforcer::Settings& settings,
                                        const std::vector<ContainerFile>& containers,
                                        const Memberships& remote) {
  std::size_t deleted = 0;
  if (settings.node.policy_mode != PolicyMode::enforce) return deleted;
  const FlowFilter filter{settings, containers, remote};
  for (const Family family : {Family::v4, Family::v6}) {
    if (!filter.protects(family)) continue;
    const auto local_ranges = find_local_caller_ranges(settings.node, family);
    if (!local_ranges) return local_ranges.error();
    std::vector<std::vector<std::uint8_t>> flows;
    const auto read = conntrack::each_flow(socket, family, IPPROTO_TCP, [&](netlink::Bytes flow) {
      const auto connection = connection_of(flow, family);
      if (connection && flows.size() < kMaxDeniedFlows &&
          filter.is_denied(*connection, *local_ranges)) {
        flows.emplace_back(flow.begin(), flow.end());
      }
    });
    if (!read) return read.error();
    if (const auto done = revoke_flows(socket, family, flows); !done) return done.error();
    deleted += flows.size();
  }
  return deleted;
}

}  // namespace muster::network
