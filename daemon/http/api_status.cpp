#include <algorithm>
#include <string_view>
#include <utility>

#include "cluster/core/external.hpp"
#include "config/own_address.hpp"
#include "daemon/gossip/mesh.hpp"
#include "daemon/http/api_parts.hpp"
#include "daemon/version.hpp"

namespace muster::daemon {
namespace {

json::object observation(const ApiSources& from, TimePoint now) {
  json::object out;
  std::string relayed_error;
  if (from.mesh == nullptr) {
    out = {{"source", "this node"},
           {"reason", "gossip is disabled, so this node connects to the master directly"}};
  } else {
    const auto& mesh = from.mesh->status();
    const bool own = mesh.role == cluster::Role::publisher;
    out = {
        {"source", own                      ? std::string{"this node"}
                   : mesh.publisher.empty() ? std::string{"nobody"}
                                            : "node " + mesh.publisher_at},
        {"reason", !own && mesh.publisher.empty() ? "no publisher has been elected yet"
                   : !own && mesh.deaf
                       ? "the publisher receives no tasks from Mesos; serving the last known state"
                       : "elected publisher for the cluster"}};
    if (!own && mesh.deaf)
      relayed_error = "publisher " + mesh.publisher_at + std::string{kPublisherHasNoTasks};
  }
  mesos::Observer::Status status;
  if (from.observer != nullptr) status = from.observer->status();
  if (status.state.empty() || status.state == "idle") {  // another node hears Mesos for this one
    status.last_event = status.last_snapshot = TimePoint{};
    status.poll_interval = Duration{0};
    status.last_error = relayed_error;
  }
  out.emplace("state", status.state);
  out.emplace("master", status.master);
  out.emplace("polls_because", status.polls_because);
  out.emplace("last_event_seconds", seconds_since(status.last_event, now));
  out.emplace("last_snapshot_seconds", seconds_since(status.last_snapshot, now));
  out.emplace("poll_interval_seconds", std::chrono::duration<double>(status.poll_interval).count());
  out.emplace("last_error", status.last_error);
  return out;
}

/// Who says what runs on this node.
json::object agent_part(const ApiSources& from, TimePoint now) {
  if (from.agent == nullptr) return {{"source", "master"}};
  const auto& poller = from.agent->status();
  const auto status = from.cluster.status(now);
  return {
      {"source", "agent"},
      {"state", poller.state},
      {"agent", poller.agent},
      {"id", poller.id.str()},
      {"tasks", status.own_tasks},
      {"held_tasks", status.own_held},
      {"last_answer_seconds", seconds_since(poller.last_answer, now)},
      {"last_change_seconds", seconds_since(poller.last_change, now)},
      {"last_error", poller.last_error},
  };
}

std::string said(const Member& member, std::string_view key) {
  const auto found = member.metadata.find(std::string{key});
  return found == member.metadata.end() ? std::string{} : found->second;
}

json::object gossip_part(const ApiSources& from) {
  if (from.mesh == nullptr) return {{"enabled", false}};
  const auto& status = from.mesh->status();
  return {
      {"enabled", true},
      {"id", from.mesh->self().str()},
      {"role", to_string(status.role)},
      {"publisher", status.publisher.str()},
      {"members_alive", status.alive},
      {"members_known", status.known},
      {"held_host_deaths", status.held},
      {"never_publishes", from.mesh->hindrance()},
      {"last_error", from.mesh->trouble()},
  };
}

json::object cluster_part(const ApiSources& from, TimePoint now) {
  const auto status = from.cluster.status(now);
  const auto& view = from.cluster.view();
  const std::size_t external = cluster::has_external(view) ? 1 : 0;
  std::vector<std::string> silent;
  if (from.mesh != nullptr) silent = from.mesh->silent_agents();
  const auto* master = from.observer != nullptr ? &from.observer->status() : nullptr;
  return {
      {"complete", status.complete},
      {"recovering", is_recovering(status, master)},
      {"age_seconds", seconds_since(from.known_at, now)},
      {"held_tasks", status.held_tasks},
      {"held_seconds", seconds_since(status.held_since.value_or(TimePoint{}), now)},
      {"tasks", view.tasks().size()},
      {"agents", view.agents().size() - external},
      {"frameworks", view.frameworks().size() - external},
      {"masters", view.masters().size()},
      {"vips", view.vips().size()},
      {"speaking_agents", status.speakers},
      {"unseen_agents", view.unseen().size()},
      {"silent_agents", texts(silent, [](const std::string& at) { return at; })},
  };
}

/// Network namespaces that are served beside the node's own; null: none are asked for.
json::value namespaces_part(const std::optional<lb::Balancer::NamespaceStatus>& status) {
  if (!status) return nullptr;
  json::array trouble;
  for (const auto& one : status->trouble) {
    trouble.push_back(json::object{{"where", one.where}, {"why", one.why}});
  }
  return json::object{{"served", status->served},
                      {"opening", status->opening},
                      {"not_served", std::move(trouble)},
                      {"more", status->more},
                      {"error", status->error}};
}

json::object lb_part(const ApiSources& from, TimePoint now) {
  if (from.balancer == nullptr) return {{"driver", "off"}, {"last_error", from.left_behind}};
  const auto status = from.balancer->status();
  return {
      {"driver", status.driver.empty() ? "off" : status.driver},
      {"guard", status.guard},
      {"healthy", status.healthy},
      {"vips", status.applied_vips},
      {"backends", status.applied_backends},
      {"last_reconcile_seconds", seconds_since(status.last_reconcile, now)},
      {"last_error", status.last_error.empty() ? from.left_behind : status.last_error},
      {"dropping", texts(status.dropping, [](const std::string& chain) { return chain; })},
      {"namespaces", namespaces_part(status.namespaces)},
  };
}

json::object dns_part(const ApiSources& from) {
  if (from.dns == nullptr) return {{"listen", "off"}};
  const auto status = from.dns->status();
  return {
      {"listen", texts(from.dns->bound(), [](const Endpoint& e) { return to_string(e); })},
      {"ready", status.ready},
      {"names", status.names},
      {"records", status.records},
      {"serial", status.serial},
      {"last_error", status.last_error.empty() ? from.resolver_undone : status.last_error},
  };
}

}  // namespace

Answer nodes_answer(const ApiSources& from) {
  auto members = std::make_shared<const std::vector<Member>>();
  NodeId self;
  if (from.mesh != nullptr) {
    members = from.mesh->members();
    self = from.mesh->self();
  }
  return [members = std::move(members), self] {
    json::array nodes;
    for (const Member& member : *members) {
      // The dead hold no seat, whatever they said last.
      const bool alive = member.status == MemberStatus::alive;
      const std::string role = alive ? said(member, cluster::kRoleKey) : std::string{};
      nodes.push_back(json::object{
          {"id", member.id.str()},
          {"status", to_string(member.status)},
          {"endpoints", texts(member.endpoints, [](const Endpoint& e) { return to_string(e); })},
          {"agent", member.agent_endpoint ? json::value(to_string(*member.agent_endpoint))
                                          : json::value(nullptr)},
          {"self", member.id == self},
          {"observer", role == "publisher" || role == "standby"},
          {"publisher", role == "publisher"},
          {"role", role},
          {"edge", alive && !said(member, kEdgeKey).empty()},
          {"version", said(member, "version")},
          {"source", said(member, kSourceKey)},
          {"epoch", member.epoch},
      });
    }
    return as_json(json::object{{"nodes", std::move(nodes)}});
  };
}

std::vector<std::string> not_ready(const ApiSources& from) {
  std::vector<std::string> reasons;
  const bool complete = from.cluster.status(Clock::now()).complete;
  if (!complete) {
    std::string reason = "no complete state from a Mesos master yet";
    for (const std::string& error :
         {from.observer != nullptr ? from.observer->status().last_error : std::string{},
          from.mesh != nullptr ? from.mesh->trouble() : std::string{}}) {
      if (!error.empty()) reason += ": " + error;
    }
    reasons.push_back(std::move(reason));
  }
  if (complete && from.mesh != nullptr && from.mesh->yielded()) {
    reasons.push_back("this node no longer receives state updates: " + from.mesh->trouble());
  }
  if (from.balancer != nullptr && !from.balancer->status().healthy) {
    reasons.push_back("the kernel's load balancer rules are out of sync: " +
                      from.balancer->status().last_error);
  }
  // Without a state it cannot be, and that is said.
  if (complete && from.dns != nullptr && !from.dns->status().ready) {
    reasons.emplace_back("DNS is not ready");
  }
  return reasons;
}

json::array problems_part(const Problems& problems, TimePoint now) {
  json::array out;
  for (const Problems::Problem& one : problems.now()) {
    out.push_back(json::object{{"kind", one.kind},
                               {"level", to_string(one.level)},
                               {"text", one.text},
                               {"since_seconds", seconds_since(one.since, now)}});
  }
  return out;
}

Answer status_answer(const ApiSources& from) {
  const TimePoint now = Clock::now();
  const std::vector<std::string> reasons = not_ready(from);
  json::array addresses;
  if (from.config.node.v4) addresses.emplace_back(from.config.node.v4->to_string());
  if (from.config.node.v6) addresses.emplace_back(from.config.node.v6->to_string());
  if (from.config.node.found) addresses.emplace_back(from.config.node.found->to_string());
  if (addresses.empty()) {
    const auto found = host::find_own_address(config::route_targets(from.config), Duration{0});
    if (found) addresses.emplace_back(found->address.to_string());
  }
  json::object status{
      {"version", kVersion},
      {"uptime_seconds", seconds_since(from.started, now)},
      {"problems", problems_part(from.problems, now)},
      {"ready", reasons.empty()},
      {"not_ready", texts(reasons, [](const std::string& reason) { return reason; })},
      {"node", json::object{{"addresses", std::move(addresses)}}},
      {"observation", observation(from, now)},
      {"agent", agent_part(from, now)},
      {"marathon", marathon_part(from, now)},
      {"gossip", gossip_part(from)},
      {"cluster", cluster_part(from, now)},
      {"lb", lb_part(from, now)},
      {"dns", dns_part(from)},
      {"edge", from.edge != nullptr},
      {"networks", !from.config.networks.all.empty()},
  };
  return {[status = std::move(status)] { return as_json(status); }, Cost::none};
}

}  // namespace muster::daemon
