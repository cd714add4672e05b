#pragma once

#include <cstddef>
#include <memory>
#include <span>

#include "base/observation.hpp"
#include "mesos/core/task_info.hpp"

namespace muster::mesos {

/// A TaskInfo packed into a quarter of its memory. Every task in the cluster has one, and it is
/// unpacked only when the task changes.
class PackedTask {
 public:
  PackedTask() = default;
  explicit PackedTask(const TaskInfo& info);

  TaskInfo unpack() const;

  AgentId agent;  // TaskInfo::agent

 private:
  std::unique_ptr<const std::byte[]> bytes_;
};

/// Packs tasks that make_task() built, for an Observation.
std::shared_ptr<const TaskSlice> pack_slice(std::span<const Task> tasks);

}  // namespace muster::mesos
