#include "cli/show/drain.hpp"

#include <algorithm>
#include <chrono>
#include <set>
#include <thread>
#include <utility>

#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/commands.hpp"
#include "cli/control_client.hpp"
#include "cli/show/node_tasks.hpp"
#include "cli/table.hpp"

namespace muster::cli {
namespace {

/// After a restart or a failover of Mesos, the nodes need a moment to agree on their state.
constexpr std::chrono::seconds kDrainRetryInterval{1};
constexpr int kMaxDrainRetries = 5;

bool has_node_with_other_state(const boost::json::value& response) {
  return std::ranges::any_of(api::from_json<api::Drain>(response).ignored_by,
                             [](const auto& node) { return node.reason == "other_state"; });
}

/// Warns about the nodes that do not apply the change. Returns the exit status.
int report_drain_scope(const api::Drain& response) {
  if (!response.gossip) {
    return complain(
        "gossip is disabled, so only this node applies the change; repeat the command "
        "on every other node",
        kGood);
  }
  api::Strings down;
  api::Strings separated;
  for (const api::UndrainedNode& node : response.ignored_by) {
    (node.reason == "other_state" ? separated : down).push_back(node.address);
  }
  int status = kGood;
  if (!down.empty()) {
    status = complain(
        "these nodes apply the change only after you start their daemon: " + join(down), kTrouble);
  }
  if (!separated.empty()) {
    status =
        complain("the change has not reached " + join(separated) +
                     ", because those nodes do not share this node's cluster state; repeat the "
                     "command there, and see `muster status`",
                 kTrouble);
  }
  return status;
}

struct SelectedTask {
  std::string id;
  std::string framework;  // a name or an ID; empty matches any framework
};

bool is_in_framework(const api::Task& task, const std::string& framework) {
  return framework.empty() || task.framework == framework || task.framework_id == framework;
}

Result<std::vector<SelectedTask>, AskError> select_tasks(const DrainOptions& options,
                                                         const api::Tasks& node_tasks) {
  std::vector<SelectedTask> selected;
  if (options.node.empty()) {
    for (const std::string& id : options.tasks) selected.push_back({id, options.framework});
    return selected;
  }
  for (const api::Task& task : node_tasks) {
    if (is_in_framework(task, options.framework)) selected.push_back({task.id, task.framework_id});
  }
  if (selected.empty() && !node_tasks.empty()) {
    return AskError{"no task of " + options.framework + " runs on " + options.node +
                    "; `muster tasks` lists the frameworks"};
  }
  return selected;
}

/// Returns an empty list if the task has ended.
Result<api::Tasks, AskError> fetch_selected(const Target& target, const SelectedTask& selected) {
  const auto response = ask_daemon(target, "/v1/tasks?id=" + escaped(selected.id));
  if (!response) return response.error();
  auto tasks = api::from_json<api::Tasks>(*response);
  std::erase_if(tasks, [&selected](const api::Task& task) {
    return task.id != selected.id || !is_in_framework(task, selected.framework);
  });
  return tasks;
}

bool has_ended(const Target& target, const SelectedTask& selected) {
  const auto tasks = fetch_selected(target, selected);
  return tasks && tasks->empty();
}

/// Returns the apps of the drained tasks that have no usable task.
Result<api::Strings, AskError> find_unserved_apps(const Target& target,
                                                  const std::vector<SelectedTask>& drained) {
  std::set<std::pair<std::string, std::string>> apps;  // with their framework IDs
  for (const SelectedTask& selected : drained) {
    const auto tasks = fetch_selected(target, selected);
    if (!tasks) return tasks.error();
    for (const api::Task& task : *tasks) {
      if (!task.app.empty()) apps.emplace(task.app, task.framework_id);
    }
  }
  api::Strings unserved;
  for (const auto& app : apps) {
    const auto response = ask_daemon(target, "/v1/tasks?app=" + escaped(app.first));
    if (!response) return response.error();
    const auto serves_app = [&app](const api::Task& task) {
      return task.app == app.first && task.framework_id == app.second && task.reason == "ok";
    };
    if (std::ranges::none_of(api::from_json<api::Tasks>(*response), serves_app)) {
      unserved.push_back(app.first);
    }
  }
  return unserved;
}

/// Only warns, because an operator may intend to take an app out of service.
void warn_about_unserved_apps(const Target& target, const std::vector<SelectedTask>& drained) {
  const auto apps = find_unserved_apps(target, drained);
  if (!apps) {
    complain("warning: cannot check that each app has a usable task left: " + apps.error().line);
    return;
  }
  for (const std::string& app : *apps) {
    complain("warning: " + app +
             " has no usable task left, so its clients may fail; start another instance, or run "
             "`muster undrain`");
  }
}

int set_tasks_drained(const Target& target, const DrainOptions& options, bool drained) {
  Result<NodeTasks, AskError> node = NodeTasks{};
  if (!options.node.empty()) node = NodeTaskReader{target, options.node}.fetch();
  if (!node) return complain(target, node.error());
  if (drained && node->is_unreachable) return complain_about_unreachable_node(options.node);
  const auto selected = select_tasks(options, node->tasks);
  if (!selected) return complain(target, selected.error());
  boost::json::array responses;
  std::vector<SelectedTask> changed;
  std::set<std::string> errors;  // a failure of the socket is the same for every task
  int retries = 0;
  for (const SelectedTask& task : *selected) {
    const api::ControlRequest request{
        .do_ = drained ? "drain" : "undrain", .task = task.id, .framework = task.framework};
    auto response = ask_control(options.socket, request);
    while (response && has_node_with_other_state(*response) && retries++ < kMaxDrainRetries) {
      std::this_thread::sleep_for(kDrainRetryInterval);
      response = ask_control(options.socket, request);
    }
    if (!response) {
      if (!options.node.empty() && has_ended(target, task)) continue;
      if (errors.insert(response.error().line).second) complain(response.error().line);
      continue;
    }
    if (!target.json) print(printable(task.id) + (drained ? ": draining\n" : ": undrained\n"));
    responses.push_back(std::move(*response));
    changed.push_back(task);
  }
  if (target.json) print_json(responses);
  if (responses.empty()) {
    if (!errors.empty()) return kFailed;
    if (!target.json) print("no task runs on " + printable(options.node) + '\n');
    return kGood;
  }
  if (drained) warn_about_unserved_apps(target, changed);
  const int status = report_drain_scope(api::from_json<api::Drain>(responses.back()));
  return errors.empty() ? status : kFailed;
}

}  // namespace

int drain(const Target& target, const DrainOptions& options) {
  return set_tasks_drained(target, options, true);
}

int undrain(const Target& target, const DrainOptions& options) {
  return set_tasks_drained(target, options, false);
}

}  // namespace muster::cli
