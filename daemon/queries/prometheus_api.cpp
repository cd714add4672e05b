// /v1/prometheus: the ports of the Mesos tasks, in the format of Prometheus's HTTP service
// discovery.

#include <string>
#include <string_view>
#include <utility>

#include "base/json/writer.hpp"
#include "base/task_identity.hpp"
#include "base/task_origin.hpp"
#include "daemon/http/router.hpp"
#include "daemon/queries/query_module.hpp"
#include "daemon/queries/task_selection.hpp"
#include "daemon/state/cluster_state.hpp"

namespace muster::daemon {
namespace {

void write_labels(const Task& task, const TaskPort& port, JsonWriter& json) {
  json.key("__meta_muster_app").text(app_id_of(task));
  json.key("__meta_muster_task").text(task.id.str());
  json.key("__meta_muster_framework").text(task.framework_name);
  json.key("__meta_muster_agent")
      .text(task.agent_addresses.empty() ? "" : task.agent_addresses.front().to_string());
  json.key("__meta_muster_zone").text(task.agent_zone);
  json.key("__meta_muster_health").text(to_string(health_of(task)));
  json.key("__meta_muster_port_name").text(port.name);
}

void write_target_groups(const Task& task, const std::string& port_name, JsonWriter& json) {
  if (!is_from_mesos(task)) return;
  if (task.state != TaskState::running && task.state != TaskState::killing) return;
  const TaskPort* previous = nullptr;
  for (const TaskPort& port : task.ports) {
    if (port.protocol == "udp" || port.endpoints.empty()) continue;
    if (!port_name.empty() && port.name != port_name) continue;
    // Mesos lists a port once for each of the task's networks.
    if (previous != nullptr && previous->name == port.name && previous->number == port.number) {
      continue;
    }
    previous = &port;
    // The endpoints are sorted, and IPv4 comes first.
    json.next_line().open('{').key("targets").open('[').text(to_string(port.endpoints.front()));
    json.close(']').key("labels").open('{');
    write_labels(task, port, json);
    json.close('}').close('}');
  }
}

}  // namespace

void add_prometheus_route(Router& router, const QueryModule::Dependencies& modules) {
  const auto list_targets = [&modules](const Request& request) -> Reply {
    TaskFilter filter = parse_task_filter(request, modules);
    auto candidates = admitted_candidates(request, filter, modules.state.task_index());
    if (!candidates) return Queue::lists;
    const Cost cost = cost_of(count_items(*candidates));
    auto build = [tasks = std::move(*candidates), filter = std::move(filter),
                  port_name = request.text("port")] {
      constexpr std::size_t kBytesPerTask = 400;
      JsonWriter json;
      json.reserve(tasks.size() * kBytesPerTask);
      json.open('[');
      for_each_match(tasks, filter,
                     [&](const Task& task) { write_target_groups(task, port_name, json); });
      return HttpResponse{.body = json.close(']').take()};
    };
    return {std::move(build), cost};
  };
  router.get("/v1/prometheus", {.needs_state = true}, list_targets);
}

}  // namespace muster::daemon
