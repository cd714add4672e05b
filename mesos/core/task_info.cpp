#include "mesos/core/task_info.hpp"

#include <algorithm>
#include <utility>

#include "base/app_name.hpp"
#include "base/marathon_id.hpp"
#include "base/task_identity.hpp"
#include "mesos/core/policy_label_reader.hpp"

namespace muster::mesos {
namespace {

Health health_of(const TaskInfo& info) noexcept {
  if (info.healthy) return *info.healthy ? Health::healthy : Health::unhealthy;
  return info.has_health_check ? Health::pending : Health::unchecked;
}

/// Returns Task::started_ms. Marathon's time comes first, because all its tasks share one clock.
std::int64_t start_time_ms(const TaskId& id, const TaskInfo& info) {
  if (const auto created = marathon_start_ms(id, info.name)) return *created;
  const auto first_status = static_cast<std::int64_t>(info.first_status_ms);
  if (!info.first_status_running || is_restarted_task(id)) return first_status;
  // Mesos keeps only the latest of consecutive TASK_RUNNING statuses, so each health update moves
  // that timestamp. Without an earlier status, a plausible time in the ID is more reliable.
  constexpr std::int64_t kYear2010Ms = 1'262'304'000'000;  // no Mesos task is older
  const std::int64_t created = uuid_time_ms(id).value_or(0);
  return created > kYear2010Ms && created < first_status ? created : first_status;
}

/// A pod's executor holds the host ports of all containers. DiscoveryInfo lists those of each.
std::vector<Port> declared_host_ports(const Task& task) {
  std::vector<Port> ports;
  for (const TaskPort& port : task.ports) {
    for (const Endpoint& endpoint : port.endpoints) {
      const bool is_on_agent = std::ranges::count(task.agent_addresses, endpoint.address) > 0;
      if (port.discovery && is_on_agent && std::ranges::count(ports, endpoint.port) == 0) {
        ports.push_back(endpoint.port);
      }
    }
  }
  return ports;
}

}  // namespace

void add_groups(TaskInfo& task, Labels groups) {
  const auto is_known = [&task](const auto& group) {
    return task.edge_labels->contains(group.first);
  };
  if (std::ranges::all_of(groups, is_known)) return;
  Labels all = *task.edge_labels;
  all.merge(groups);
  task.edge_labels = Shared{std::move(all)};
}

void merge_status(TaskInfo& task, StatusInfo status) {
  // Executors stop checking a task when they kill it, and omit the last result from that status.
  if (status.healthy || status.state != TaskState::killing) task.healthy = status.healthy;
  if (task.first_status_ms == 0) {
    task.first_status_ms = status.time_ms;
    task.first_status_running = status.state == TaskState::running;
  }
  // The agent fills in its own address while a task starts, and some executors leave the networks
  // out of later updates: only RUNNING with networks says where the container is.
  if (status.state != TaskState::running || !status.has_networks) return;
  if (!status.addresses.empty()) task.addresses = std::move(status.addresses);
  task.status_mappings = std::move(status.mappings);
  add_groups(task, std::move(status.groups));  // a pod's networks appear only in its statuses
}

Task make_task(const TaskKey& key, TaskInfo info, const Agent& agent, const Framework& framework,
               Problems* problems) {
  VipReader vips;
  return make_task(key, std::move(info), agent, framework, problems, vips);
}

Task make_task(const TaskKey& key, TaskInfo info, const Agent& agent, const Framework& framework,
               Problems* problems, VipReader& vips) {
  Task task;
  Labels canaries;
  task.ports =
      make_ports(info, agent.addresses, framework.name, key.task.str(), problems, vips, &canaries);
  if (!canaries.empty()) {
    canaries.insert(info.edge_labels->begin(), info.edge_labels->end());
    info.edge_labels = Shared{std::move(canaries)};
  }
  task.started_ms = start_time_ms(key.task, info);
  task.id = key.task;
  task.framework_id = key.framework;
  task.agent_id = agent.id;  // one text for all of its tasks
  task.framework_name = framework.name;
  task.name = std::move(info.name);
  task.discovery_name = std::move(info.discovery_name);
  task.state = info.state;
  task.health = health_of(info);
  task.agent_addresses = agent.addresses;
  task.agent_zone = agent.zone;
  task.addresses.reserve(info.addresses.size());
  for (const ContainerAddress& from : info.addresses) {
    if (std::find(task.addresses.begin(), task.addresses.end(), from.address) ==
        task.addresses.end()) {
      task.addresses.push_back(from.address);
    }
  }
  task.host_ports = std::move(info.host_ports);
  if (task.host_ports.empty() && is_pod_task(key.task)) task.host_ports = declared_host_ports(task);
  task.edge_labels = std::move(info.edge_labels);
  drop_unknown_label_on_host_network(task);
  task.single = info.single.value_or(false);
  return task;
}

}  // namespace muster::mesos
