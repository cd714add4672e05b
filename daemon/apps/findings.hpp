#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "api/diagnosis.hpp"
#include "base/task.hpp"
#include "base/time.hpp"

// Findings and their reasons. Health rules use these types, and only the API converts them to JSON.
namespace muster::daemon {

using TaskList = std::vector<std::shared_ptr<const Task>>;

/// If instances fail for several reasons, the first in this order explains the whole.
enum class Reason : std::uint8_t {
  ok,
  // An instance
  host_down,
  connection_refused,
  connection_timeout,
  agent_unreachable,
  unhealthy,
  no_records,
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
  direct_return_off,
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

enum class Severity : std::uint8_t { ok, inactive, degraded, failed };

/// One reason why an app, or one of its VIPs or routes, does not serve as declared. The default
/// value means that nothing was found. The texts are only for display.
struct AppFinding {
  Severity severity = Severity::ok;
  Reason reason = Reason::ok;
  std::string cause = {};
  std::string next_step = {};   // empty for the reason's usual one
  std::string subject = {};     // a VIP, a route or an edge node; empty for the whole app
  TimePoint start = {};         // known only for the faults in an AppRecord
  std::string other_code = {};  // replaces `reason`: a node's problem, or a later release's code

  bool is_ok() const noexcept { return severity == Severity::ok; }
  bool is_fault() const noexcept { return severity >= Severity::degraded; }
  bool has_failed() const noexcept { return severity == Severity::failed; }
  bool needs_alert() const noexcept;
  std::string text() const { return subject.empty() ? cause : subject + ": " + cause; }
  friend bool operator==(const AppFinding&, const AppFinding&) = default;
};

api::Diagnosis to_api(const AppFinding& finding);
AppFinding from_api(const api::Diagnosis& diagnosis);

/// The most serious finding comes first, and determines the status.
using FindingList = std::vector<AppFinding>;
/// Inserts the finding after those that are at least as serious.
void insert_finding(AppFinding finding, FindingList& findings);

constexpr Severity severity_of(bool serves) noexcept {
  return serves ? Severity::degraded : Severity::failed;
}

/// Returns why Mesos, gossip or an operator keeps the task out of service, or Reason::ok.
Reason task_reason(const Task& task) noexcept;
/// Returns true for the reasons of last resorts that probably serve their clients.
bool may_still_work(Reason reason) noexcept;

/// Sums up the instances behind an app, a VIP or a route.
struct InstanceTally {
  /// `name` identifies the instance in the cause. An instance `may_serve` if it is in use despite
  /// its reason, and nothing shows that it fails.
  void add(Reason reason, const std::string& name, bool may_serve = false);
  /// `noun` is the singular, such as "backend".
  AppFinding verdict(const std::string& noun) const;

  std::map<Reason, std::vector<std::string>> unusable;
  std::uint64_t usable = 0;
  std::uint64_t total = 0;  // omits the instances that another one has replaced
  bool has_last_resort = false;
};

}  // namespace muster::daemon
