#include "cluster/core/replaced_agents.hpp"

#include <optional>

namespace muster::cluster {
namespace {

std::optional<Endpoint> api_endpoint(const Agent& agent) {
  if (agent.addresses.empty() || !agent.port) return std::nullopt;
  return Endpoint{agent.addresses.front(), *agent.port};
}

}  // namespace

std::set<AgentId> replaced_agents(const Table& table, std::span<const Agent> current,
                                  const std::function<bool(const AgentId&)>& is_in_doubt) {
  std::set<Endpoint> taken;
  for (const Agent& agent : current) {
    if (const auto endpoint = api_endpoint(agent)) taken.insert(*endpoint);
  }
  std::set<AgentId> replaced;
  if (taken.empty()) return replaced;
  for (const auto& [id, agent] : table.agents()) {
    const auto endpoint = api_endpoint(*agent);
    if (endpoint && taken.contains(*endpoint) && is_in_doubt(id)) replaced.insert(id);
  }
  return replaced;
}

}  // namespace muster::cluster
