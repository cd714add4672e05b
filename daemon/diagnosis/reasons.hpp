#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "api/diagnosis.hpp"
#include "base/task.hpp"

// The reason codes. All commands, the API and the status page explain a fault with one of them.
namespace muster::daemon {

/// If instances fail for several reasons, the first in this order explains the whole.
enum class Reason : std::uint8_t {
  ok,
  // An instance
  host_down,
  connection_refused,
  connection_timeout,
  agent_unreachable,
  unhealthy,
  drained,
  vip_shadowed,
  backend_rejected,
  readiness_canceled,
  health_pending,
  starting,
  stopping,
  superseded,
  replaced,
  kernel_pending,
  // An app
  no_tasks,
  crash_loop,
  instances_missing,
  suspended,
  label_invalid,
  label_misspelled,
  label_warning,
  policy_denied,
  container_closed,
  // A VIP
  vip_removed,
  vip_rejected,
  kernel_rejected,
  lb_disabled,
  // An ingress route
  no_edge_group,
  route_shadowed,
  route_rejected,
  route_errors,
  reload_pending,
  // A node
  edge,
  cut_off,
};
inline constexpr Reason kLastReason = Reason::cut_off;

enum class ReasonGroup : std::uint8_t {
  task_fault,       // an instance is out of service unexpectedly
  task_transition,  // an instance starts or stops, as in any deployment
  missing_tasks,
  label,
  route,
  other,
};
ReasonGroup group_of(Reason reason) noexcept;

std::string_view to_string(Reason reason) noexcept;
/// Returns Reason::ok for an unknown code.
Reason parse_reason(std::string_view code) noexcept;

/// Describes an instance that has this reason.
std::string_view condition_text(Reason reason) noexcept;

enum class Severity : std::uint8_t { inactive, degraded, failed };

/// Adds the reason's next step to `cause`.
api::Diagnosis diagnosis(Severity severity, Reason reason, std::string cause);

/// Returns why Mesos, gossip or an operator keeps the task out of service, or Reason::ok.
Reason task_reason(const Task& task) noexcept;
/// Returns true for the reasons of last resorts that probably serve their clients.
bool may_still_work(Reason reason) noexcept;
/// Describes the task's condition. `check_result` is the scheduler's last failed health check.
std::string describe_condition(const Task& task, const std::string& check_result = {});

/// Returns the end of a sentence that starts with the task's condition, such as ", but its port
/// refuses connections". Returns an empty string unless the reason is a failed connection.
const char* describe_connection_failure(Reason reason) noexcept;

/// Sums up the instances behind an app, a VIP or a route.
class InstanceTally {
 public:
  /// `name` identifies the instance in the cause. An instance `may_serve` if it is in use despite
  /// its reason, and nothing shows that it fails.
  void add(Reason reason, const std::string& name, bool may_serve = false);

  std::uint64_t usable() const noexcept { return usable_; }
  /// Omits the instances that another one has replaced.
  std::uint64_t total() const noexcept { return total_; }
  /// `noun` is the singular, such as "backend".
  api::Diagnosis verdict(const std::string& noun) const;

 private:
  std::map<Reason, std::vector<std::string>> unusable_;
  std::uint64_t usable_ = 0;
  std::uint64_t total_ = 0;
  bool may_serve_ = false;
};

}  // namespace muster::daemon
