#include "mesos/core/task_info.hpp"

#include <algorithm>
#include <utility>

#include "mesos/core/single_label.hpp"

namespace muster::mesos {
namespace {

Health health_of(const TaskInfo& info) noexcept {
  if (info.healthy) return *info.healthy ? Health::healthy : Health::unhealthy;
  return info.has_health_check ? Health::pending : Health::unchecked;
}

}  // namespace

void merge_status(TaskInfo& task, StatusInfo status) {
  task.healthy = status.healthy;
  if (task.first_status_ms == 0) {
    task.first_status_ms = status.time_ms;
    task.first_status_running = status.state == TaskState::running;
  }
  // The agent fills in its own address while a task starts, and some executors leave the networks
  // out of later updates: only RUNNING with networks says where the container is.
  if (status.state != TaskState::running || !status.has_networks) return;
  if (!status.addresses.empty()) task.addresses = std::move(status.addresses);
  task.status_mappings = std::move(status.mappings);
}

Task make_task(const TaskKey& key, TaskInfo info, const Agent& agent, const Framework& framework,
               Problems* problems) {
  VipReader vips;
  return make_task(key, std::move(info), agent, framework, problems, vips);
}

Task make_task(const TaskKey& key, TaskInfo info, const Agent& agent, const Framework& framework,
               Problems* problems, VipReader& vips) {
  Task task;
  task.ports = make_ports(info, agent.addresses, framework.name, key.task.str(), problems, vips);
  if (info.single) task.started_ms = start_time_ms(key.task, info);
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
  task.edge_labels = std::move(info.edge_labels);
  task.single = info.single;
  return task;
}

}  // namespace muster::mesos
