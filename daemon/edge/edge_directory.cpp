#include "daemon/edge/edge_directory.hpp"

#include <algorithm>
#include <utility>

#include "base/io/periodic.hpp"
#include "base/io/task_group.hpp"
#include "base/io/token.hpp"
#include "base/text.hpp"
#include "daemon/config.hpp"
#include "daemon/gossip/capabilities.hpp"
#include "daemon/gossip/gossip_module.hpp"

namespace muster::daemon {
namespace {

constexpr const char* kEdgeGroupsTopic = "edge_groups";  // the response has one group per line
constexpr Duration kGroupQueryInterval{2'000};           // while a node has not responded

EdgeNodeList find_edge_nodes(const std::vector<Member>& members) {
  EdgeNodeList nodes;
  for (const Member& member : members) {
    if (has_capability(member, kIngressCapability)) nodes.push_back({member, {}});
  }
  return nodes;
}

}  // namespace

EdgeDirectory::EdgeDirectory(Runtime& runtime, GossipModule& gossip)
    : gossip_{gossip}, node_added_{runtime.context, TimePoint::max()} {
  gossip.queries().add(kEdgeGroupsTopic, [&runtime](const std::string& /*argument*/,
                                                    const ClusterQueries::Respond& respond) {
    respond(join(runtime.config.edge.scope.groups, "\n"));
  });
}

void EdgeDirectory::start(TaskGroup& tasks) {
  if (gossip_.enabled()) tasks.spawn(every(kGroupQueryInterval, [this] { return fetch(); }));
}

void EdgeDirectory::poll() {
  gossip::MemberList members = gossip_.advertised_members();
  if (members == members_) return;
  members_ = std::move(members);
  std::erase_if(entries_, [this](const auto& entry) {
    return std::ranges::find(*members_, entry.first, &Member::id) == members_->end();
  });
  if (!find_unqueried().empty()) node_added_.cancel();
}

EdgeNodeList EdgeDirectory::list() const {
  EdgeNodeList nodes = nodes_.get(gossip_.advertised_members(), find_edge_nodes);
  for (EdgeNode& node : nodes) {
    if (const auto entry = entries_.find(node.id); entry != entries_.end()) {
      node.groups = entry->second.groups;
    }
  }
  return nodes;
}

std::map<NodeId, std::uint32_t> EdgeDirectory::find_unqueried() const {
  std::map<NodeId, std::uint32_t> epochs;
  for (const EdgeNode& node : list()) {
    const bool is_known = entries_.contains(node.id) && entries_.at(node.id).epoch == node.epoch;
    if (node.status == MemberStatus::alive && !is_known) epochs.emplace(node.id, node.epoch);
  }
  return epochs;
}

asio::awaitable<void> EdgeDirectory::fetch() {
  if (find_unqueried().empty()) co_await node_added_.async_wait(kToken);
  const auto epochs = find_unqueried();
  if (epochs.empty()) co_return;
  ClusterQueries::Query query{.topic = kEdgeGroupsTopic};
  for (const auto& entry : epochs) query.nodes.insert(entry.first);
  auto querying = gossip_.queries().run(std::move(query));
  const ClusterQueries::Responses responses = co_await std::move(querying);
  for (const NodeResponse& response : *responses) {
    using enum QueryResult;
    const bool is_final =
        response.result == ok || response.result == unsupported || response.result == too_large;
    if (!is_final || !epochs.contains(response.node)) continue;
    const auto groups = split(response.text, "\n");
    entries_[response.node] = {epochs.at(response.node), {groups.begin(), groups.end()}};
  }
}

}  // namespace muster::daemon
