#pragma once

// The origin of a task. The backends of `[[vip]]` entries are tasks of two frameworks and one agent
// that Mesos does not have. Records and saved state identify them only by these IDs, which a Mesos
// master never assigns.

#include <cstdint>
#include <string_view>

#include "base/task.hpp"

namespace muster {

enum class Origin : std::uint8_t {
  mesos,
  static_vip,  // a backend of an entry that owns its VIP; Mesos tasks cannot use that VIP
  joined_vip,  // a backend of an entry that shares a framework's VIP with its Mesos tasks
};

inline constexpr std::string_view kStaticVipFrameworkId = "muster-external";
inline constexpr std::string_view kJoinedVipFrameworkId = "muster-external-joined";
inline constexpr std::string_view kExternalAgentId = "muster-external";  // for both frameworks

inline Origin origin_of(const FrameworkId& framework) noexcept {
  if (framework.str() == kStaticVipFrameworkId) return Origin::static_vip;
  return framework.str() == kJoinedVipFrameworkId ? Origin::joined_vip : Origin::mesos;
}

inline Origin origin_of(const Task& task) noexcept {
  return origin_of(task.framework_id);
}

/// Returns true if Mesos reports the framework and its tasks.
inline bool is_from_mesos(const FrameworkId& framework) noexcept {
  return origin_of(framework) == Origin::mesos;
}

inline bool is_from_mesos(const AgentId& agent) noexcept {
  return agent.str() != kExternalAgentId;
}

inline bool is_from_mesos(const Task& task) noexcept {
  return is_from_mesos(task.framework_id);
}

/// Returns false if the task's address can be anywhere, instead of on a known Mesos agent.
inline bool has_agent(const FrameworkId& framework) noexcept {
  return is_from_mesos(framework);
}

inline bool has_agent(const Task& task) noexcept {
  return has_agent(task.framework_id);
}

/// Follows the source in the port name of a last resort. A publisher of 0.9.0 ignores the state of
/// these tasks, and would otherwise never restore one.
inline constexpr std::string_view kNoRecordsSuffix = " (no records)";

/// Returns the DNS name from which an entry has this backend, or an empty string.
inline std::string_view source_of(const Task& task) noexcept {
  if (is_from_mesos(task) || task.ports.empty()) return {};
  const std::string_view name = task.ports.front().name;
  return name.substr(0, name.find(kNoRecordsSuffix));
}

}  // namespace muster
