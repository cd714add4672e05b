#include "network/io/policy_connections.hpp"

#include <algorithm>
#include <cerrno>
#include <map>
#include <netinet/in.h>
#include <utility>

#include <linux/netfilter/nfnetlink_conntrack.h>

#include "base/io/conntrack.hpp"
#include "base/policy_labels.hpp"

namespace muster::network {
namespace {

/// Bounds the memory of one call.
constexpr std::size_t kMaxDeniedFlows = 100'000;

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

  bool is_denied(netlink::Bytes flow, Family family) const {
    const auto source_of = [&](std::uint16_t tuple) {
      return conntrack::flow_end(netlink::find(flow, tuple).value, family, IPPROTO_TCP,
                                 conntrack::FlowEnd::source);
    };
    const auto client = source_of(CTA_TUPLE_ORIG);
    const auto server = source_of(CTA_TUPLE_REPLY);
    const auto policy = client && server ? policies_.find(server->address) : policies_.end();
    if (policy == policies_.end()) return false;
    const NodeFile& node = settings_.node;
    // The list of local containers may lack one that has just started.
    if (is_plugin_address(node, client->address) && !local_.contains(client->address)) return false;
    const Caller caller = identify_caller(settings_, client->address, group_of(client->address));
    if (!caller.is_node && !is_overlay_address(node, caller.address)) return false;
    const std::uint16_t port = client->port.number();
    if (caller.is_node && port >= kFirstProbePort && port <= kLastProbePort) return false;
    return !allowed_by(policy->second, node.policy_always, caller, Protocol::tcp, server->port);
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
    std::vector<std::vector<std::uint8_t>> flows;
    const auto read = conntrack::each_flow(socket, family, IPPROTO_TCP, [&](netlink::Bytes flow) {
      if (flows.size() < kMaxDeniedFlows && filter.is_denied(flow, family)) {
        flows.emplace_back(flow.begin(), flow.end());
      }
    });
    if (!read) return read.error();
    for (const auto& flow : flows) {
      const auto done = conntrack::delete_flow(socket, family, flow);
      if (!done && done.error().value() != ENOENT) return done.error();
      ++deleted;
    }
  }
  return deleted;
}

}  // namespace muster::network
