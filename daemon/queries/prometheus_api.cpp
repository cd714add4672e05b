// /v1/prometheus: the ports of the Mesos tasks, in the format of Prometheus's HTTP service
// discovery.

#include <array>
#include <string>
#include <string_view>
#include <utility>

#include <boost/json/serialize.hpp>

#include "base/task_identity.hpp"
#include "base/task_origin.hpp"
#include "daemon/http/router.hpp"
#include "daemon/queries/query_module.hpp"
#include "daemon/queries/task_selection.hpp"
#include "daemon/state/cluster_state.hpp"

namespace muster::daemon {
namespace {

void append_label(std::string& out, std::string_view name, std::string_view value) {
  out.append("\"__meta_muster_").append(name).append("\":");
  out += json::serialize(json::string_view{value});
}

/// Returns the labels that all ports of the task have, each followed by a comma.
std::string task_labels(const Task& task) {
  const std::string app = app_id_of(task);
  const std::string agent =
      task.agent_addresses.empty() ? std::string{} : task.agent_addresses.front().to_string();
  const std::array<std::pair<std::string_view, std::string_view>, 6> labels{{
      {"app", app},
      {"task", task.id.str()},
      {"framework", task.framework_name},
      {"agent", agent},
      {"zone", task.agent_zone},
      {"health", to_string(health_of(task))},
  }};
  std::string text;
  for (const auto& [name, value] : labels) {
    append_label(text, name, value);
    text += ',';
  }
  return text;
}

void append_target_groups(const Task& task, const std::string& port_name, std::string& body) {
  if (!is_from_mesos(task)) return;
  if (task.state != TaskState::running && task.state != TaskState::killing) return;
  std::string labels;
  const TaskPort* previous = nullptr;
  for (const TaskPort& port : task.ports) {
    if (port.protocol == "udp" || port.endpoints.empty()) continue;
    if (!port_name.empty() && port.name != port_name) continue;
    // Mesos lists a port once for each of the task's networks.
    if (previous != nullptr && previous->name == port.name && previous->number == port.number) {
      continue;
    }
    previous = &port;
    if (labels.empty()) labels = task_labels(task);
    if (body.size() > 1) body += ",\n";
    // The endpoints are sorted, and IPv4 comes first.
    body.append(R"({"targets":[")").append(to_string(port.endpoints.front()));
    body.append(R"("],"labels":{)").append(labels);
    append_label(body, "port_name", port.name);
    body += "}}";
  }
}

}  // namespace

void add_prometheus_route(Router& router, const QueryModule::Dependencies& modules) {
  const auto list_targets = [&modules](const Request& request) -> Reply {
    TaskFilter filter = parse_task_filter(request, modules);
    StoredTasks candidates = filter.candidates(modules.state.task_index());
    return {[tasks = std::move(candidates), filter = std::move(filter),
             port_name = request.text("port")] {
              std::string body = "[";
              for_each_match(tasks, filter, [&](const Task& task) {
                append_target_groups(task, port_name, body);
              });
              return HttpResponse{.body = std::move(body) + "]\n"};
            },
            Cost::listing};
  };
  router.get("/v1/prometheus", {.needs_state = true}, list_targets);
}

}  // namespace muster::daemon
