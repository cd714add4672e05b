#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "api/diagnosis.hpp"
#include "base/probe_schedule.hpp"
#include "daemon/apps/findings.hpp"
#include "lb/io/balancer.hpp"

// The status of a VIP and of its backends, as pure functions.
namespace muster::daemon {

using ProbeResults = std::map<Endpoint, ProbeResult>;

/// The findings that apply to all VIPs and apps of one request.
struct NodeFindings {
  std::map<TaskKey, std::string> check_results = {};  // the scheduler's failed health checks
  ProbeResults probes = {};
  FindingList problems = {};  // those of the node that affect VIPs
  /// One endpoint, and the cause and next step of any fault that its own host has found.
  std::string inspected_endpoint = {};
  Protocol inspected_protocol = Protocol::tcp;
  api::Diagnosis inspection = {};
  std::set<TaskKey> canceled_tasks = {};  // see Scheduler::canceled_tasks()

  /// Like task_reason(), but also uses the scheduler's information.
  Reason reason_of(const Task& task) const;
  std::string condition_of(const Task& task) const;
  /// Returns Reason::ok also if the endpoint was not probed.
  Reason probe_reason(const Endpoint& endpoint) const;
  /// Adds the inspection's result to a finding that is about failed connections to `endpoint`.
  void add_inspection(const std::string& endpoint, AppFinding& finding) const;
};

/// Returns the end of a sentence that starts with the task's condition, such as ", but its port
/// refuses connections". Returns an empty string unless the reason is a failed connection.
const char* describe_connection_failure(Reason reason) noexcept;

struct VipDiagnosis {
  AppFinding verdict;
  std::vector<Reason> reasons;  // one for each backend in `report`
  api::VipReport report;
};
/// `tasks` are the tasks that declare the VIP.
VipDiagnosis diagnose_vip(const lb::Balancer::VipStatus& vip, const TaskList& tasks,
                          const NodeFindings& node);

}  // namespace muster::daemon
