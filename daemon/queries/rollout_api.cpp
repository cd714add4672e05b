// /v1/arrived: whether a deployment has reached all nodes. `muster wait` polls it.

#include <algorithm>
#include <set>
#include <utility>
#include <variant>

#include "api/queries.hpp"
#include "base/text.hpp"
#include "base/utf8.hpp"
#include "daemon/cluster_state.hpp"
#include "daemon/dns/dns_module.hpp"
#include "daemon/gossip/gossip_module.hpp"
#include "daemon/lb/lb_module.hpp"
#include "daemon/mesos/mesos_module.hpp"
#include "daemon/queries/query_module.hpp"
#include "daemon/queries/rollout.hpp"
#include "daemon/scheduler.hpp"

namespace muster::daemon {
namespace {

constexpr const char* kRolloutTopic = "arrived";
constexpr std::size_t kMaxAppName = 500;
constexpr std::size_t kMaxFrameworkName = 400;      // fits into one query together with the app
constexpr std::size_t kMaxLabelError = 900;         // fits into one response together with the hash
constexpr std::size_t kMaxRolloutResponse = 1'000;  // a hash and a reason

AppTasks tasks_of_app(const QueryModule::Dependencies& modules, const std::string& app) {
  const auto& rows = modules.state.view().rows();
  AppName name = modules.scheduler.parse_app(app);
  for (const auto& [key, row] : rows) {
    if (row.visible) name.note(key.task);
  }
  AppTasks found;
  for (const auto& [key, row] : rows) {
    if (row.visible && name.matches(key.task, row.value->name())) {
      found.push_back(cluster::value_of(row));
    }
  }
  return found;
}

/// Keeps the tasks of the framework with this name or ID. An empty name keeps all tasks.
AppTasks of_framework(AppTasks tasks, const std::string& framework) {
  std::erase_if(tasks, [&framework](const auto& task) {
    return !framework.empty() && task->framework_id.str() != framework &&
           !equals_ignoring_case(task->framework_name, framework);
  });
  return tasks;
}

/// Returns why a VIP label of these tasks was rejected. Only the node that reads a task from Mesos
/// knows this, so every node includes it in its response.
std::string rejected_label(const MesosModule& mesos, const AppTasks& tasks) {
  for (const auto& task : tasks) {
    const std::string error = mesos.label_error(task->id);
    if (error.empty()) continue;
    return std::string{
        cut_text("ignores a VIP of " + task->id.str() + ": " + error, kMaxLabelError)};
  }
  return {};
}

/// Returns a reason if the load balancer rejects an address VIP of these tasks. The reserved
/// addresses depend on each node's configuration, so the label itself is valid.
std::string rejected_address(const lb::Balancer* balancer, const AppTasks& tasks) {
  std::set<Vip> missing;
  for (const auto& task : tasks) {
    for (const TaskPort& port : task->ports) {
      if (port.endpoints.empty()) continue;
      for (const VipLabel& label : port.vips) {
        const auto* const address = std::get_if<IpAddress>(&label.host);
        if (address != nullptr) missing.insert({label.protocol, {*address, label.port}});
      }
    }
  }
  if (missing.empty() || balancer == nullptr) return {};
  for (const lb::Balancer::VipStatus& status : balancer->vips()) missing.erase(status.vip);
  if (missing.empty()) return {};
  return "ignores the VIP " + to_string(missing.begin()->endpoint) +
         " (its log gives the reason); use a named VIP or an address that the cluster does not use";
}

/// Returns why this node does not serve its current cluster state yet, or an empty string.
std::string lag_reason(const QueryModule::Dependencies& modules) {
  const std::vector<std::string> reasons = modules.runtime.readiness_failures();
  if (!reasons.empty()) return "is not ready: " + reasons.front();
  const lb::Balancer* const balancer = modules.lb.balancer();
  if (balancer != nullptr && !balancer->is_settled())
    return "has not updated its load balancer yet";
  return modules.dns.has_pending_names() ? "has not updated its DNS records yet" : "";
}

/// Returns this node's response: the hash of the app's tasks, a space, and why they are not served.
/// `argument` is the app, optionally followed by a newline and a framework.
std::string local_rollout(const QueryModule::Dependencies& modules, const std::string& argument) {
  const std::size_t end = std::min(argument.find('\n'), argument.size());
  const AppTasks tasks = of_framework(tasks_of_app(modules, argument.substr(0, end)),
                                      argument.substr(std::min(end + 1, argument.size())));
  const AppTasks counted = counted_tasks(tasks);
  std::string reason = rejected_label(modules.mesos, counted);
  if (reason.empty()) reason = lag_reason(modules);
  if (reason.empty()) reason = rejected_address(modules.lb.balancer(), counted);
  return digest_of(tasks) + ' ' + reason;
}

/// Returns why a node does not serve the tasks with this digest, or an empty string if it does.
std::string outdated_reason(const NodeResponse& node, const std::string& digest) {
  if (node.result != QueryResult::ok) return failure_reason(node);
  const std::size_t end = std::min(node.text.find(' '), node.text.size());
  if (node.text.substr(0, end) != digest) return "has not received the deployment yet";
  return end == node.text.size() ? std::string{} : node.text.substr(end + 1);
}

struct Rollout {
  std::string app;
  std::size_t tasks = 0;
  std::string unfinished_reason = {};  // if set, no node was queried
  std::string digest = {};
};

api::Rollout describe_rollout(const Rollout& rollout, const std::vector<NodeResponse>& responses) {
  std::vector<api::NodeRollout> nodes;
  std::size_t outdated = 0;
  for (const NodeResponse& node : responses) {
    // A stopped node or a dead host has no clients to wait for, but a crashed daemon's host may.
    if (node.status == MemberStatus::left || node.status == MemberStatus::host_down) continue;
    const std::string reason = outdated_reason(node, rollout.digest);
    if (!reason.empty()) ++outdated;
    nodes.push_back({node.node.str(), node.address, reason.empty(), reason});
  }
  const std::string reason = outdated == 0
                                 ? rollout.unfinished_reason
                                 : std::to_string(outdated) + " of " +
                                       std::to_string(nodes.size()) + " nodes are not up to date";
  return {.app = rollout.app,
          .arrived = reason.empty(),
          .why = reason,
          .tasks = rollout.tasks,
          .nodes = std::move(nodes)};
}

asio::awaitable<Reply> query_rollout(ClusterQueries* queries, std::string argument,
                                     Rollout rollout) {
  ClusterQueries::Query query{
      .topic = kRolloutTopic, .argument = argument, .max_response_bytes = kMaxRolloutResponse};
  const ClusterQueries::Responses responses = co_await queries->run(std::move(query));
  co_return [rollout, responses] { return json_response(describe_rollout(rollout, *responses)); };
}

Reply rollout_reply(const QueryModule::Dependencies& modules, const Request& request) {
  const std::string app = request.text("app");
  if (AppName{app}.empty() || app.size() > kMaxAppName) {
    return text_reply(400, "app: expected an app name, like ?app=web");
  }
  const std::string framework = request.text("framework");
  if (framework.size() > kMaxFrameworkName) {
    return text_reply(400, "framework: expected a framework name or ID");
  }
  const auto instances = request.number<std::size_t>("instances");
  const std::int64_t since = request.number<std::int64_t>("since").value_or(-1);
  if ((request.has("instances") && !instances) || (request.has("since") && since < 0)) {
    return text_reply(400, "instances, since: expected numbers");
  }
  const AppTasks matches = tasks_of_app(modules, app);
  const AppTasks selected = of_framework(matches, framework);
  const AppTasks tasks = counted_tasks(selected);
  const RolloutGoal goal{.instances = instances,
                         .since = since,
                         .configured_instances = modules.scheduler.configured_instances(tasks),
                         .restart_time = [&modules](const TaskKey& task) {
                           return modules.scheduler.restart_time(task);
                         }};
  Rollout rollout{app, tasks.size()};
  rollout.unfinished_reason =
      unfinished_reason(tasks, app + (framework.empty() ? "" : " in framework " + framework), goal);
  if (!rollout.unfinished_reason.empty()) {
    return {[rollout] { return json_response(describe_rollout(rollout, {})); }, Cost::none};
  }
  rollout.digest = digest_of(selected);
  // Older releases do not understand a framework, so it is sent only if it makes a difference.
  const std::string argument = app + (selected.size() == matches.size() ? "" : '\n' + framework);
  return metrics::work_after([&modules, argument, rollout] {
    return query_rollout(&modules.gossip.queries(), argument, rollout);
  });
}

}  // namespace

void add_rollout_route(Router& router, const QueryModule::Dependencies& modules) {
  modules.gossip.queries().add(kRolloutTopic, [&modules](const std::string& argument,
                                                         const ClusterQueries::Respond& respond) {
    respond(local_rollout(modules, argument));
  });
  router.get("/v1/arrived", {.needs_state = true},
             [&modules](const Request& request) { return rollout_reply(modules, request); });
}

}  // namespace muster::daemon
