#include "cluster/core/replaced_agents.hpp"

#include <iterator>
#include <optional>
#include <utility>

namespace muster::cluster {
namespace {

std::optional<Endpoint> api_endpoint(const Agent& agent) {
  if (agent.addresses.empty() || !agent.port) return std::nullopt;
  return Endpoint{agent.addresses.front(), *agent.port};
}

RecordWrite agent_deletion(const AgentId& id) {
  return {{ShardKind::agent, id}, record_key(id), std::nullopt};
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

std::vector<RecordWrite> ReplacedAgents::on_received(const Table& table,
                                                     std::span<const RecordWrite> writes,
                                                     TimePoint now) {
  const bool may_remove = table.unconfirmed_agents() > 0;
  if (!may_remove && removals_.empty()) return {};
  std::vector<RecordWrite> deletions;
  std::vector<Agent> published;
  for (const RecordWrite& write : writes) {
    if (write.key.kind != RecordKind::agent) continue;
    const AgentId id{write.key.id};
    if (const auto removal = removals_.find(id); removal != removals_.end()) {
      removal->second.withheld = write;
      deletions.push_back(agent_deletion(id));
    } else if (const auto agent = table.agent(id); agent && write.value && may_remove) {
      published.push_back(*agent);
    }
  }
  const auto is_unconfirmed = [&table](const AgentId& id) { return !table.is_confirmed_agent(id); };
  for (const AgentId& id : replaced_agents(table, published, is_unconfirmed)) {
    removals_.emplace(id, Removal{now + kLag});
    deletions.push_back(agent_deletion(id));
  }
  return deletions;
}

std::vector<RecordWrite> ReplacedAgents::take_expired(TimePoint now) {
  std::vector<RecordWrite> records;
  for (auto removal = removals_.begin(); removal != removals_.end();) {
    auto& [expires, withheld] = removal->second;
    if (expires <= now && withheld) records.push_back(std::move(*withheld));
    removal = expires <= now ? removals_.erase(removal) : std::next(removal);
  }
  return records;
}

std::optional<TimePoint> ReplacedAgents::next_deadline() const {
  std::optional<TimePoint> first;
  for (const auto& [id, removal] : removals_) {
    if (!first || removal.expires < *first) first = removal.expires;
  }
  return first;
}

}  // namespace muster::cluster
