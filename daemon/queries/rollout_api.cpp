// /v1/arrived: whether a deployment has reached all nodes. `muster wait` polls it.

#include <algorithm>
#include <utility>

#include "api/queries.hpp"
#include "base/task_identity.hpp"
#include "base/text.hpp"
#include "base/utf8.hpp"
#include "daemon/diagnosis/app_directory.hpp"
#include "daemon/dns/dns_module.hpp"
#include "daemon/gossip/gossip_module.hpp"
#include "daemon/lb/lb_module.hpp"
#include "daemon/mesos/mesos_module.hpp"
#include "daemon/queries/query_module.hpp"
#include "daemon/queries/rollout.hpp"
#include "daemon/scheduler.hpp"
#include "daemon/state/cluster_state.hpp"

namespace muster::daemon {
namespace {

constexpr const char* kRolloutTopic = "arrived";
constexpr const char* kStartTimeTopic = "started";
constexpr std::size_t kMaxAppName = 500;
constexpr std::size_t kMaxFrameworkName = 400;      // fits into one query together with the app
constexpr std::size_t kMaxLabelError = 900;         // fits into one response together with the hash
constexpr std::size_t kMaxRolloutResponse = 1'000;  // a hash and a reason

AppTasks tasks_named(const QueryModule::Dependencies& modules, const std::string& app) {
  return tasks_of_app(modules.state.task_index(), modules.scheduler.parse_app(app));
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
    for (const auto& error : mesos.label_errors(task->id)) {
      if (error.kind == "vip_label")
        return "ignores a VIP of " + task->id.str() + ": " + error.text;
    }
  }
  return {};
}

/// Returns why this node does not serve its current cluster state yet, or an empty string.
std::string lag_reason(const QueryModule::Dependencies& modules) {
  const std::vector<std::string> reasons = modules.runtime.readiness_failures();
  if (!reasons.empty()) return "is not ready: " + reasons.front();
  // Otherwise, a steady stream of changes to one large VIP would keep every client waiting.
  if (lb::Balancer* const running = modules.lb.running_balancer()) running->flush_burst();
  const lb::Balancer* const balancer = modules.lb.balancer();
  if (balancer != nullptr && !balancer->is_settled())
    return "has not updated its load balancer yet";
  return modules.dns.has_pending_names() ? "has not updated its DNS records yet" : "";
}

/// `argument` is the app, optionally followed by a newline and a framework.
AppTasks queried_tasks(const QueryModule::Dependencies& modules, const std::string& argument) {
  const std::size_t end = std::min(argument.find('\n'), argument.size());
  return of_framework(tasks_named(modules, argument.substr(0, end)),
                      argument.substr(std::min(end + 1, argument.size())));
}

/// Returns the publisher's response: the hash of the app's tasks, a space, and why one of them is
/// too old. Other nodes return an empty string. `argument` is a Unix time, a space, and the
/// argument of queried_tasks().
std::string local_start_check(const QueryModule::Dependencies& modules,
                              const std::string& argument) {
  const std::size_t end = argument.find(' ');
  const auto since = parse_number<std::int64_t>(std::string_view{argument}.substr(0, end));
  if (!modules.state.cluster().leading() || !since || end == std::string::npos) return {};
  const AppTasks tasks = queried_tasks(modules, argument.substr(end + 1));
  const std::string reason = unfinished_reason(
      counted_tasks(tasks), {}, {.since = *since, .start_times = &modules.state.start_times()});
  return digest_of(tasks) + ' ' + std::string{cut_text(reason, kMaxLabelError)};
}

/// Returns this node's response: the hash of the app's tasks, a space, and why they are not served.
std::string local_rollout(const QueryModule::Dependencies& modules, const std::string& argument) {
  const AppTasks tasks = queried_tasks(modules, argument);
  const AppTasks counted = counted_tasks(tasks);
  std::string reason = rejected_label(modules.mesos, counted);
  if (reason.empty()) reason = lag_reason(modules);
  if (reason.empty()) reason = modules.serving.failure(counted);
  return digest_of(tasks) + ' ' + std::string{cut_text(reason, kMaxLabelError)};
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
  std::int64_t publisher_since = 0;     // if set, the publisher must check the tasks' start times
  std::string local_start_reason = {};  // applies if no publisher does so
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

/// Returns why the tasks are too old.
std::string start_reason(const Rollout& rollout, const std::vector<NodeResponse>& responses) {
  for (const NodeResponse& node : responses) {
    if (node.result != QueryResult::ok || node.text.empty()) continue;
    const std::string prefix = rollout.digest + ' ';
    return node.text.starts_with(prefix) ? node.text.substr(prefix.size())
                                         : "the publisher has other tasks than this node";
  }
  return rollout.local_start_reason;
}

asio::awaitable<Reply> query_rollout(const QueryModule::Dependencies* modules, std::string argument,
                                     AppTasks tasks, Rollout rollout) {
  ClusterQueries* const queries = &modules->gossip.queries();
  if (rollout.publisher_since > 0) {
    ClusterQueries::Query check{
        .topic = kStartTimeTopic,
        .argument = std::to_string(rollout.publisher_since) + ' ' + argument,
        .max_response_bytes = kMaxRolloutResponse};
    const ClusterQueries::Responses checked = co_await queries->run(std::move(check));
    rollout.unfinished_reason = start_reason(rollout, *checked);
    if (!rollout.unfinished_reason.empty()) {
      co_return [rollout] { return json_response(describe_rollout(rollout, {})); };
    }
  }
  ClusterQueries::Query query{
      .topic = kRolloutTopic, .argument = argument, .max_response_bytes = kMaxRolloutResponse};
  const ClusterQueries::Responses responses = co_await queries->run(std::move(query));
  // The backends are probed last, so that a deployment in progress causes no connections.
  if (describe_rollout(rollout, *responses).arrived) {
    auto probing = modules->serving.refusal(std::move(tasks));
    rollout.unfinished_reason = co_await std::move(probing);
  }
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
  if (!request.has_turn &&
      is_large_app(modules.state.task_index(), modules.lb.running_balancer(), AppName{app})) {
    return Queue::queries;
  }
  const AppTasks selected = of_framework(tasks_named(modules, app), framework);
  const AppTasks tasks = counted_tasks(selected, instances);
  RolloutGoal goal{.instances = instances,
                   .since = since,
                   .configured_instances = modules.scheduler.configured_instances(tasks),
                   .start_times = &modules.state.start_times()};
  Rollout rollout{app, tasks.size()};
  const auto has_time_in_id = [](const auto& task) {
    return marathon_start_ms(task->id, task->name).has_value();
  };
  if (since > 0 && !modules.state.cluster().leading() &&
      !std::ranges::all_of(tasks, has_time_in_id)) {
    rollout.local_start_reason = unfinished_reason(tasks, app, goal);
    rollout.publisher_since = std::exchange(goal.since, 0);
  }
  rollout.unfinished_reason =
      unfinished_reason(tasks, app + (framework.empty() ? "" : " in framework " + framework), goal);
  if (!rollout.unfinished_reason.empty()) {
    const api::AppHealth health = modules.serving.health(
        tasks.empty() ? (app.starts_with('/') ? app : '/' + app) : app_id_of(*tasks.front()));
    if (health.since_seconds) rollout.unfinished_reason += "; " + health.status.cause;
    return {[rollout] { return json_response(describe_rollout(rollout, {})); }, Cost::none};
  }
  rollout.digest = digest_of(selected);
  const std::string argument = app + (framework.empty() ? "" : '\n' + framework);
  std::size_t ports = 0;
  for (const auto& task : tasks) ports += std::max<std::size_t>(task->ports.size(), 1);
  return metrics::work_after(
      [&modules, argument, tasks, rollout] {
        return query_rollout(&modules, argument, tasks, rollout);
      },
      ports);
}

}  // namespace

void add_rollout_route(Router& router, const QueryModule::Dependencies& modules) {
  modules.gossip.queries().add(kRolloutTopic, [&modules](const std::string& argument,
                                                         const ClusterQueries::Respond& respond) {
    respond(local_rollout(modules, argument));
  });
  modules.gossip.queries().add(kStartTimeTopic, [&modules](const std::string& argument,
                                                           const ClusterQueries::Respond& respond) {
    respond(local_start_check(modules, argument));
  });
  router.get("/v1/arrived", {.needs_state = true},
             [&modules](const Request& request) { return rollout_reply(modules, request); });
}

}  // namespace muster::daemon
