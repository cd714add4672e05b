#pragma once

#include <string>
#include <vector>

#include "dev/apps/task_plan.hpp"

/// The Mesos tasks of one instance: one task for an app, and one task per container for a pod.
namespace muster::dev {

/// Returns the ID of the instance's first task. `marathon_id` is the ID that Marathon would give to
/// the task of an app, and `random_uuid` replaces `{uuid}` in App::id_template.
std::string first_task_id(const App& app, const std::string& marathon_id, unsigned instance,
                          const std::string& random_uuid);

/// Returns the tasks that the scheduler launches. `instance` counts from 1.
std::vector<MesosTask> instance_tasks(const App& app, const Placement& at, unsigned instance,
                                      const std::string& first_id, const std::string& agent_id);

struct TaskUpdate {
  std::string task_id;
  MesosStatus status;
};

/// Returns the updates that the instance's tasks send when the instance has this status. In a pod,
/// `status.healthy` applies only to the container whose health check is App::checks[check].
std::vector<TaskUpdate> instance_updates(const App& app, const std::string& first_id,
                                         const MesosStatus& status, std::size_t check = 0);

}  // namespace muster::dev
