#include "daemon/gossip/gossip_api.hpp"

#include "daemon/gossip/gossip_module.hpp"
#include "daemon/http/responses.hpp"

namespace muster::daemon {

api::Nodes describe_nodes(const std::vector<Member>& members, const NodeId& self,
                          const std::map<IpAddress, std::string>& hostnames) {
  std::vector<api::Node> nodes;
  for (const Member& member : members) {
    // A node that is down has no role, whatever it advertised last.
    const bool alive = member.status == MemberStatus::alive;
    const std::string role{alive ? member.tag(kRoleKey).value_or("") : ""};
    nodes.push_back({.id = member.id.str(),
                     .status = std::string{to_string(member.status)},
                     .endpoints = to_strings(member.endpoints),
                     .agent = member.agent_endpoint
                                  ? std::optional{to_string(*member.agent_endpoint)}
                                  : std::nullopt,
                     .self = member.id == self,
                     .observer = role == "publisher" || role == "standby",
                     .publisher = role == "publisher",
                     .role = role,
                     .edge = alive && member.tag(kEdgeTag),
                     .version = std::string{member.tag(kVersionTag).value_or("")},
                     .source = std::string{member.tag(kSourceTag).value_or("")},
                     .epoch = member.epoch});
    if (!member.agent_endpoint) continue;
    const auto hostname = hostnames.find(member.agent_endpoint->address);
    if (hostname != hostnames.end()) nodes.back().hostname = hostname->second;
  }
  return {.nodes = std::move(nodes)};
}

api::GossipStatus gossip_status(const GossipModule& gossip, const std::string& election_error) {
  if (!gossip.enabled()) return {.enabled = false};
  const GossipModule::Status& status = gossip.status();
  return {.enabled = true,
          .id = gossip.self().str(),
          .role = std::string{to_string(status.role)},
          .publisher = status.publisher.str(),
          .members_alive = status.alive,
          .members_known = status.known,
          .never_publishes = election_error,
          .last_error = gossip.error()};
}

api::Keys describe_keys(
    const std::string& file, std::size_t alive, const gossip::KeyRings& rings,
    const std::vector<std::pair<std::string, std::vector<std::string>>>& signers) {
  api::Keys out{true, file, alive, {}, {}, {}};
  for (const gossip::KeyUse& key : rings.keys) {
    out.keys.push_back({.id = key.id,
                        .here = key.is_local,
                        .seals = key.is_local_primary,
                        .have = key.installed_on,
                        .seal = key.primary_on});
  }
  for (const gossip::AbsentRing& ring : rings.absent) {
    out.absent.push_back({ring.node, std::string{to_string(ring.status)}, ring.keys});
  }
  for (const auto& [key, nodes] : signers) out.publishers.push_back({key, nodes});
  return out;
}

}  // namespace muster::daemon
