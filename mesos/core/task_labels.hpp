#pragma once

#include <string>
#include <string_view>

#include "mesos/core/task_info.hpp"

namespace muster::mesos {

/// Why a task label is of no use.
struct LabelFault {
  std::string_view kind;  // see Problem::kind
  std::string what;       // empty: there is none
};

/// Takes what a label of a task, not of one of its ports, says about VIPs; others are left alone:
/// `vip_port0: tcp://web:80`, by a port's place, `vip_port_http`, by its name, `vip_port_8080`, by
/// its number in the container; `VIP_0: /web:80` for a task with one port. Each may have a policy
/// beside it (`vip_port0_policy`, `VIP_0_POLICY`). Aurora's prefix before a key does not count.
/// Also takes MUSTER_SINGLE.
LabelFault take_task_label(std::string_view key, std::string_view value, TaskInfo& info);

/// Letter case does not count.
bool is_same_name(std::string_view name, std::string_view in_small_letters) noexcept;

/// Marathon's ids begin with the app's path, `shop_web.`, before a UUID of version 1; its names are
/// that path from the end, `web.shop`, or a container's in a pod.
bool is_of_marathon(const std::string& id, std::string_view name);

}  // namespace muster::mesos
