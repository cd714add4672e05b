#include "dev/apps/task_group.hpp"

#include <algorithm>
#include <utility>

#include "base/marathon_id.hpp"

namespace muster::dev {

namespace {

/// Replaces the container name in `pod.instance-UUID.CONTAINER.N`.
std::string with_container(const std::string& id, const std::string& container) {
  const std::size_t end = id.rfind('.');
  return id.substr(0, id.rfind('.', end - 1) + 1) + container + id.substr(end);
}

/// The executor holds a pod's ports, networks and labels.
MesosExecutor pod_executor(const App& pod, const Placement& at, const std::string& first_id) {
  MesosTask whole = mesos_task(pod, at, "", "");
  // "shop.instance-UUID.api.1" has the executor "instance-shop.UUID".
  const TaskId task{first_id};
  const MarathonId parts = parse_marathon_id(task).value_or(MarathonId{});
  MesosContainer container = std::move(whole.container).value_or(MesosContainer{});
  container.in_pod = true;
  return {.id = "instance-" + std::string{parts.path} + '.' + std::string{parts.uuid},
          .resources = pod.executor_resources,
          .ports = std::move(whole.ports),
          .labels = pod.labels,
          .container = std::move(container)};
}

MesosTask container_task(const App& pod, const PodContainer& container, const Placement& at,
                         const std::string& first_id, const std::string& agent_id) {
  const auto slice = [&container](const auto& all) {
    const auto first = all.begin() + static_cast<std::ptrdiff_t>(container.first_port);
    return std::vector(first, first + static_cast<std::ptrdiff_t>(container.port_count));
  };
  App part = pod;
  part.ports = slice(pod.ports);
  part.labels = container.labels;
  part.cpus = container.cpus;
  part.mem = container.mem;
  part.disk = container.disk;
  part.checks.clear();
  Placement part_at = at;
  part_at.host_ports = slice(at.host_ports);
  MesosTask task = mesos_task(part, part_at, with_container(first_id, container.name), agent_id);
  task.name = container.name;
  task.executor = pod_executor(pod, at, first_id);
  task.ports.clear();
  task.container.emplace().in_pod = true;
  if (container.health_check) {
    task.health_check = mesos_health_check(pod, pod.checks[*container.health_check], at);
  }
  return task;
}

/// Derives the ID of a pod's nth container from its executor's, by replacing the first two digits.
/// The result always differs from `parent_id`.
std::string nested_container_id(std::string parent_id, std::size_t index) {
  constexpr std::string_view kDigits = "0123456789abcdef";
  if (parent_id.size() < 2) return parent_id;
  const std::size_t number =
      kDigits.find(parent_id[0]) * kDigits.size() + kDigits.find(parent_id[1]) + index + 1;
  parent_id[0] = kDigits[number / kDigits.size() % kDigits.size()];
  parent_id[1] = kDigits[number % kDigits.size()];
  return parent_id;
}

}  // namespace

std::string expand_task_template(std::string text, unsigned instance, const std::string& uuid) {
  for (const auto& [key, value] : {std::pair{std::string_view{"{n}"}, std::to_string(instance)},
                                   std::pair{std::string_view{"{uuid}"}, uuid}}) {
    for (std::size_t at = text.find(key); at != std::string::npos; at = text.find(key, at)) {
      text.replace(at, key.size(), value);
      at += value.size();
    }
  }
  return text;
}

std::string first_task_id(const App& app, const std::string& marathon_id, unsigned instance,
                          const std::string& random_uuid) {
  if (!app.id_template.empty()) return expand_task_template(app.id_template, instance, random_uuid);
  if (app.containers.empty()) return marathon_id;
  return with_container(marathon_id, app.containers.front().name);
}

std::vector<MesosTask> instance_tasks(const App& app, const Placement& at, unsigned instance,
                                      const std::string& first_id, const std::string& agent_id) {
  std::vector<MesosTask> tasks;
  tasks.reserve(std::max<std::size_t>(app.containers.size(), 1));
  for (const PodContainer& container : app.containers) {
    tasks.push_back(container_task(app, container, at, first_id, agent_id));
  }
  if (!tasks.empty()) return tasks;
  MesosTask& task = tasks.emplace_back(mesos_task(app, at, first_id, agent_id));
  task.has_discovery = app.has_discovery;
  if (!app.name_template.empty()) task.name = expand_task_template(app.name_template, instance, "");
  return tasks;
}

std::vector<TaskUpdate> instance_updates(const App& app, const std::string& first_id,
                                         const MesosStatus& status, std::size_t check) {
  if (app.containers.empty()) {
    MesosStatus own = status;
    if (app.container && app.container->docker) own.executor_pid = 0;
    return {{first_id, std::move(own)}};
  }
  std::vector<TaskUpdate> updates;
  for (std::size_t i = 0; i < app.containers.size(); ++i) {
    const PodContainer& container = app.containers[i];
    MesosStatus own = status;
    if (container.health_check != check) {
      if (status.reason == StatusReason::health_check_updated) continue;
      own.healthy.reset();
    }
    own.parent_container_id = status.container_id;
    own.container_id = nested_container_id(status.container_id, i);
    if (status.state == MesosState::starting) {
      own.executor_pid = 0;
      own.networks.clear();
    }
    updates.push_back({with_container(first_id, container.name), std::move(own)});
  }
  return updates;
}

}  // namespace muster::dev
