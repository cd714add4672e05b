#pragma once

#include <map>
#include <string>

#include "base/problems.hpp"
#include "mesos/core/packed_task.hpp"

// Marathon puts a pod's own labels on its executor. Each container of the pod is a task.
namespace muster::mesos {

/// The labels of pods, parsed as those of a task, by executor ID.
using PodLabels = std::map<std::string, TaskInfo>;

/// Adds the labels of its pod to the container `id`, which must be among `tasks`, the tasks of one
/// framework. The container's own labels take precedence.
///
/// A label that selects a port goes to at most one container, so that it adds no second backend.
/// Mesos does not report the order of containers, so a port index is valid only if a single
/// container has endpoints.
void add_pod_labels(const PodLabels& pods, const TaskId& id, std::map<TaskId, PackedTask>& tasks,
                    Problems& problems);

}  // namespace muster::mesos
