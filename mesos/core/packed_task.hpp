#pragma once

#include <cstddef>
#include <memory>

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

}  // namespace muster::mesos
