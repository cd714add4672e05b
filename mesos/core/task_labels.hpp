#pragma once

#include <string>
#include <string_view>

#include "mesos/core/task_info.hpp"

namespace muster::mesos {

/// The reason why a task label is invalid.
struct TaskLabelError {
  std::string_view kind;  // see Problem::kind
  std::string what;       // empty if the label is valid
};

/// Returns true for the labels that parse_task_label() reads.
bool is_task_label(std::string_view key);

/// Adds a task-level VIP label or MUSTER_SINGLE to `info`, and ignores other labels. A VIP label
/// selects a port by index (`vip_port0: tcp://web:80`), name (`vip_port_http`) or container port
/// (`vip_port_8080`). `VIP_0: /web:80` applies to a task with one port. Each can have a policy
/// label (`vip_port0_policy`, `VIP_0_POLICY`) and a canary label. Aurora's key prefix is ignored.
TaskLabelError parse_task_label(std::string_view key, std::string_view value, TaskInfo& info);

}  // namespace muster::mesos
