#include "daemon/lb/drain.hpp"

#include <algorithm>
#include <chrono>
#include <spdlog/spdlog.h>
#include <utility>

#include "cluster/core/provenance.hpp"
#include "daemon/gossip/gossip_module.hpp"
#include "daemon/http/router.hpp"
#include "daemon/state/cluster_state.hpp"

namespace muster::daemon {
namespace {

/// Task IDs are unique only within a framework. An empty `framework` matches all frameworks.
std::vector<TaskKey> find_drain_targets(const cluster::Table& view, const TaskId& id,
                                        const std::string& framework, bool drain) {
  std::vector<TaskKey> found;
  for (const auto& [framework_id, known] : view.frameworks()) {
    if (!framework.empty() && framework != known->name && framework != framework_id.str()) continue;
    TaskKey key{framework_id, id};
    // A drain can be undone while its task is missing, so that the task serves when it returns.
    if (view.tasks().contains(key) || (!drain && view.drains().contains(key))) {
      found.push_back(std::move(key));
    }
  }
  return found;
}

api::Drain describe_drain(const std::string& task, bool drained, const GossipModule& gossip) {
  api::Drain result{true, task, drained, gossip.enabled(), {}};
  const gossip::MemberList members = gossip.advertised_members();
  for (const std::string& address : undrained_nodes(*members)) {
    result.ignored_by.push_back({address, "daemon_down"});
  }
  for (const std::string& address : nodes_with_other_state(*members, gossip.self())) {
    result.ignored_by.push_back({address, "other_state"});
  }
  return result;
}

json::value set_drained(ClusterState& state, const GossipModule& gossip,
                        const api::ControlRequest& request, bool drain, Control::Peer peer) {
  const std::string& id = *request.task;
  if (id.empty()) return command_error("the request needs a task ID in the string field \"task\"");
  if (const std::string error = gossip.signing_error(); !error.empty()) {
    return command_error("other nodes would reject the change: " + error +
                         "; run the command on a node that has a listed signing key");
  }
  const std::string& framework = *request.framework;
  const auto keys = find_drain_targets(state.view(), TaskId{id}, framework, drain);
  if (keys.empty()) {
    return command_error(!state.delivered_complete()
                             ? "this node has not received the cluster state yet; try again"
                             : "no task " + (framework.empty() ? "" : "of " + framework + ' ') +
                                   "has the ID " + id + "; `muster tasks` lists the IDs");
  }
  if (keys.size() > 1) {
    return command_error("several frameworks have a task " + id + "; select one with --framework");
  }
  const auto delta = state.cluster().set_drained(keys.front(), drain, Clock::now(),
                                                 std::chrono::system_clock::now());
  if (!delta) {
    return command_error("the limit of " + std::to_string(cluster::kMaxDrains) +
                         " drained and undrained tasks is reached; stop some of these tasks first");
  }
  spdlog::info("control: user {} (pid {}) {} task {}", peer.uid, peer.pid,
               drain ? "drained" : "undrained", id);
  state.deliver(*delta);
  state.schedule_save();  // the delta is empty if the task is already out of service
  return api::to_json(describe_drain(id, drain, gossip));
}

}  // namespace

std::vector<std::string> undrained_nodes(std::span<const Member> members) {
  std::vector<std::string> addresses;
  for (const Member& member : members) {
    if (member.status == MemberStatus::daemon_down) addresses.push_back(member.address());
  }
  return addresses;
}

std::vector<std::string> nodes_with_other_state(std::span<const Member> members,
                                                const NodeId& self) {
  std::vector<std::string> addresses;
  const auto own = std::ranges::find(members, self, &Member::id);
  if (own == members.end()) return addresses;
  const std::string_view replica = own->tag(kReplicaKey).value_or("");
  for (const Member& member : members) {
    if (member.status == MemberStatus::alive &&
        !cluster::accepts_records(member.tag(kReplicaKey).value_or(""), replica)) {
      addresses.push_back(member.address());
    }
  }
  return addresses;
}

void add_drain_commands(Router& router, ClusterState& state, const GossipModule& gossip) {
  for (const bool drain : {true, false}) {
    router.command(
        drain ? "drain" : "undrain",
        [&state, &gossip, drain](const api::ControlRequest& request, Control::Peer peer) {
          return set_drained(state, gossip, request, drain, peer);
        });
  }
}

}  // namespace muster::daemon
