#include "daemon/gossip/gossip_api.hpp"

#include "daemon/gossip/gossip_module.hpp"
#include "daemon/http/responses.hpp"

namespace muster::daemon {

json::object nodes_json(const std::vector<Member>& members, const NodeId& self) {
  json::array nodes;
  for (const Member& member : members) {
    // A node that is down has no role, whatever it advertised last.
    const bool alive = member.status == MemberStatus::alive;
    const std::string role{alive ? member.tag(cluster::kRoleKey).value_or("") : ""};
    nodes.push_back(json::object{
        {"id", member.id.str()},
        {"status", to_string(member.status)},
        {"endpoints", json_array(member.endpoints, [](const Endpoint& e) { return to_string(e); })},
        {"agent", member.agent_endpoint ? json::value(to_string(*member.agent_endpoint))
                                        : json::value(nullptr)},
        {"self", member.id == self},
        {"observer", role == "publisher" || role == "standby"},
        {"publisher", role == "publisher"},
        {"role", role},
        {"edge", alive && member.tag("edge")},
        {"version", member.tag("version").value_or("")},
        {"source", member.tag("source").value_or("")},
        {"epoch", member.epoch},
    });
  }
  return {{"nodes", std::move(nodes)}};
}

json::object gossip_status_json(const GossipModule& gossip, const std::string& election_error) {
  if (!gossip.enabled()) return {{"enabled", false}};
  const GossipModule::Status& status = gossip.status();
  return {
      {"enabled", true},
      {"id", gossip.self().str()},
      {"role", to_string(status.role)},
      {"publisher", status.publisher.str()},
      {"members_alive", status.alive},
      {"members_known", status.known},
      {"held_host_deaths", status.held_hosts},
      {"never_publishes", election_error},
      {"last_error", gossip.error()},
  };
}

json::object keys_json(
    const std::string& file, std::size_t alive, const gossip::KeyRings& rings,
    const std::vector<std::pair<std::string, std::vector<std::string>>>& signers) {
  json::array keys;
  for (const gossip::KeyUse& key : rings.keys) {
    keys.push_back(json::object{{"id", key.id},
                                {"here", key.is_local},
                                {"seals", key.is_local_primary},
                                {"have", key.installed_on},
                                {"seal", key.primary_on}});
  }
  json::array absent;
  for (const gossip::AbsentRing& ring : rings.absent) {
    absent.push_back(json::object{
        {"node", ring.node}, {"status", to_string(ring.status)}, {"keys", json_array(ring.keys)}});
  }
  json::array publishers;
  for (const auto& [key, nodes] : signers) {
    publishers.push_back(json::object{{"key", key}, {"nodes", json_array(nodes)}});
  }
  return {{"ok", true},
          {"file", file},
          {"alive", alive},
          {"keys", std::move(keys)},
          {"absent", std::move(absent)},
          {"publishers", std::move(publishers)}};
}

}  // namespace muster::daemon
