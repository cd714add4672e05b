#include "daemon/apps/findings.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "base/task_origin.hpp"
#include "base/text.hpp"

namespace muster::daemon {
namespace {

constexpr std::size_t kMaxNamedInstances = 3;

/// In the order of Severity.
constexpr std::array<std::string_view, 4> kStateNames{"ok", "inactive", "degraded", "failed"};

struct ReasonTraits {
  std::string_view code;
  ReasonGroup group;
  std::string_view condition;  // of an instance
  std::string_view next_step;
  /// A mistake in the labels of an app that still serves may cost no traffic.
  Severity alerts_from = Severity::degraded;
};

/// In the order of Reason.
constexpr std::array<ReasonTraits, static_cast<std::size_t>(kLastReason) + 1> kReasons{{
    {"ok", ReasonGroup::other, "", ""},
    {"host_down", ReasonGroup::task_fault, "the host is down",
     "Start the host or restore its network connection; `muster members` lists the known nodes"},
    {"connection_refused", ReasonGroup::task_fault,
     "the task runs, but its port refuses connections",
     "Make the app listen on the task's port, on all addresses: $PORT0 on the host network, or "
     "else the container port. If it does, look for a firewall rule that rejects the port"},
    {"connection_timeout", ReasonGroup::task_fault,
     "the task runs, but connections from this node time out",
     "Run the same trace on the task's node, which checks that host. If it passes, allow the "
     "traffic in the firewalls between the nodes, and check that the app is not overloaded"},
    {"agent_unreachable", ReasonGroup::task_fault, "the Mesos master cannot reach the task's agent",
     "Start the Mesos agent on that host, or restore its connection to the master"},
    {"unhealthy", ReasonGroup::task_fault, "the health check fails",
     "Read the task's log, and test its health check"},
    {"no_records", ReasonGroup::task_fault, "the backend's DNS name has no records",
     "Check the service's instances and their health checks; `muster vip` shows the name"},
    {"drained", ReasonGroup::task_fault, "an operator has drained the task",
     "Run `muster undrain TASK`"},
    {"vip_shadowed", ReasonGroup::task_fault,
     "a static VIP ([[vip]]) has this name, so tasks cannot use it",
     "Rename the app's VIP, or remove the [[vip]] entry"},
    {"backend_rejected", ReasonGroup::task_fault,
     "the load balancer does not accept the task's address",
     "Read the reason in `journalctl -u muster`"},
    {"readiness_canceled", ReasonGroup::task_fault,
     "the task was not ready when its deployment was canceled",
     "Restart the task, because Marathon will not repeat its readiness check"},
    {"health_pending", ReasonGroup::task_transition,
     "the task is waiting for a successful health check",
     "Wait. If this lasts, check the port and path of the health check"},
    {"starting", ReasonGroup::task_transition, "the task is not running yet",
     "Wait. If this lasts, read the task's log in the Mesos UI"},
    {"stopping", ReasonGroup::task_transition, "the task is being killed",
     "Wait for the scheduler to replace the task"},
    {"superseded", ReasonGroup::task_transition,
     "a newer instance has superseded the task (MUSTER_SINGLE)",
     "Check why the newest instance does not run"},
    {"replaced", ReasonGroup::task_transition,
     "the task is unreachable from Mesos, and was replaced",
     "Check why its replacement does not run"},
    {"kernel_pending", ReasonGroup::task_transition, "the kernel has not been updated yet",
     "Wait. If this lasts, see the lb line of `muster status`"},
    {"no_tasks", ReasonGroup::missing_tasks, "",
     "Check the app's deployment and its last task failure in the scheduler"},
    {"crash_loop", ReasonGroup::missing_tasks, "",
     "Read the log of a failed task in the Mesos UI, or roll the app back"},
    {"instances_missing", ReasonGroup::missing_tasks, "",
     "Check in the scheduler why it does not launch the tasks"},
    {"suspended", ReasonGroup::other, "", "Scale the app up"},
    {"label_invalid", ReasonGroup::label, "", "Correct the label and redeploy the app",
     Severity::failed},
    {"label_misspelled", ReasonGroup::label, "", "Correct the label's name and redeploy the app",
     Severity::failed},
    {"label_warning", ReasonGroup::label, "",
     "If this is not intended, change the label and redeploy the app", Severity::failed},
    {"policy_denied", ReasonGroup::other, "",
     "If the caller is legitimate, add its group to the target's MUSTER_ALLOW; `muster policy "
     "suggest APP` prints the entries. If the caller is Marathon's health check, add its address "
     "to policy.always"},
    {"container_closed", ReasonGroup::other, "", "Run `muster policy` on the task's node"},
    {"vip_removed", ReasonGroup::other, "",
     "Restore the app's VIP label, or move the callers to its current VIP"},
    {"vip_rejected", ReasonGroup::other, "",
     "Use a named VIP, or an address that the cluster does not use", Severity::failed},
    {"kernel_rejected", ReasonGroup::other, "", "Read the reason in `journalctl -u muster`"},
    {"lb_disabled", ReasonGroup::other, "",
     "See the lb line of `muster status`, or use another node"},
    {"direct_return_off", ReasonGroup::other, "",
     "Remove the cause, or remove direct_return from the VIP's policy label", Severity::failed},
    {"no_edge_group", ReasonGroup::other, "",
     "Set the app's HAPROXY_GROUP to one of the groups in edge.groups", Severity::failed},
    {"route_shadowed", ReasonGroup::route, "",
     "Give the apps different hosts, paths or ports, or raise this app's "
     "HAPROXY_0_BACKEND_WEIGHT",
     Severity::failed},
    {"route_rejected", ReasonGroup::route, "",
     "Correct the app's labels; `muster edge` on an edge node has details", Severity::failed},
    {"route_errors", ReasonGroup::route, "",
     "Run `muster trace URL` on the edge node, which tests each instance"},
    {"reload_pending", ReasonGroup::route, "",
     "Wait. If this lasts, run `muster edge` on an edge node"},
    {"edge", ReasonGroup::other, "", "Run `muster status` on that edge node"},
    {"cut_off", ReasonGroup::other, "",
     "Restore this node's network connection; see `muster status`"},
}};

const ReasonTraits& traits_of(Reason reason) noexcept {
  return kReasons[static_cast<std::size_t>(reason)];
}

}  // namespace

std::string_view to_string(Reason reason) noexcept {
  return traits_of(reason).code;
}

Reason parse_reason(std::string_view code) noexcept {
  const auto found = std::ranges::find(kReasons, code, &ReasonTraits::code);
  if (found == kReasons.end()) return Reason::ok;
  return static_cast<Reason>(found - kReasons.begin());
}

ReasonGroup group_of(Reason reason) noexcept {
  return traits_of(reason).group;
}

std::string_view condition_text(Reason reason) noexcept {
  return traits_of(reason).condition;
}

bool AppFinding::needs_alert() const noexcept {
  return severity >= traits_of(reason).alerts_from;
}

api::Diagnosis to_api(const AppFinding& finding) {
  const ReasonTraits& traits = traits_of(finding.reason);
  return {
      .state = std::string{kStateNames.at(static_cast<std::size_t>(finding.severity))},
      .reason = std::string{finding.other_code.empty() ? traits.code : finding.other_code},
      .cause = finding.text(),
      .next_step = std::string{finding.next_step.empty() ? traits.next_step : finding.next_step}};
}

AppFinding from_api(const api::Diagnosis& diagnosis) {
  AppFinding finding{Severity::inactive, parse_reason(diagnosis.reason), diagnosis.cause,
                     diagnosis.next_step};
  const auto state = std::ranges::find(kStateNames, diagnosis.state);
  if (state != kStateNames.end())
    finding.severity = static_cast<Severity>(state - kStateNames.begin());
  if (to_string(finding.reason) != diagnosis.reason) finding.other_code = diagnosis.reason;
  return finding;
}

void insert_finding(AppFinding finding, FindingList& findings) {
  const auto position =
      std::ranges::upper_bound(findings, finding.severity, std::greater{}, &AppFinding::severity);
  findings.insert(position, std::move(finding));
}

Reason task_reason(const Task& task) noexcept {
  if (task.exclusion == Exclusion::superseded) return Reason::superseded;
  if (task.exclusion == Exclusion::replaced) return Reason::replaced;
  if (task.exclusion == Exclusion::drained) return Reason::drained;
  if (task.agent_unreachable) return Reason::agent_unreachable;
  if (task.host_down) return Reason::host_down;
  if (task.state == TaskState::killing) {
    return is_from_mesos(task) ? Reason::stopping : Reason::no_records;
  }
  if (task.state != TaskState::running) return Reason::starting;
  const Health health = health_of(task);
  if (health == Health::pending) return Reason::health_pending;
  return health == Health::unhealthy ? Reason::unhealthy : Reason::ok;
}

bool may_still_work(Reason reason) noexcept {
  return reason == Reason::agent_unreachable || reason == Reason::health_pending ||
         reason == Reason::readiness_canceled || reason == Reason::stopping ||
         reason == Reason::no_records;
}

void InstanceTally::add(Reason reason, const std::string& name, bool may_serve) {
  const bool is_obsolete = reason == Reason::replaced || reason == Reason::superseded;
  if (!is_obsolete) ++total;
  has_last_resort = has_last_resort || may_serve;
  if (reason == Reason::ok) {
    ++usable;
  } else {
    unusable[reason].push_back(name);
  }
}

AppFinding InstanceTally::verdict(const std::string& noun) const {
  if (usable > 0 && usable == total) return {};
  if (unusable.empty()) return {Severity::failed, Reason::no_tasks, "no task is running"};
  const auto causes = join(unusable, "; ", [](const auto& entry) {
    return std::string{traits_of(entry.first).condition} + " (" +
           some_of(entry.second, kMaxNamedInstances) + ')';
  });
  const std::string summary = usable > 0 ? std::to_string(usable) + " of " + plural(total, noun) +
                                               (usable == 1 ? " is" : " are") + " usable"
                              : has_last_resort ? "only a last resort is left"
                                                : "no " + noun + " is usable";
  return {severity_of(usable > 0 || has_last_resort), unusable.begin()->first,
          summary + ": " + causes};
}

}  // namespace muster::daemon
