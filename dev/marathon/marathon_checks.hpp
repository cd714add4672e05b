#pragma once

#include <optional>
#include <string>
#include <vector>

#include "dev/marathon/marathon_model.hpp"

/// Schedules Marathon's health and readiness checks, and records their results. MarathonServer runs
/// the probes.
namespace muster::dev {

/// A check that is due.
struct CheckJob {
  TaskRef task;
  std::size_t check = 0;  // the index in App::checks; unused for a readiness check
};

/// Starts the health checks of one version. They run while the version has instances.
void schedule_checks(AppRecord& record, const Definition& definition, Outbox& outbox, WallTime now);
/// Appends the due health checks to `jobs`, and advances the schedules.
void collect_due_checks(AppRecord& record, WallTime now, std::vector<CheckJob>& jobs);
/// Records a result; `failure` holds the cause if the check failed. Orders a kill if the task has
/// failed too often.
void record_check_result(Instance& instance, std::size_t check,
                         const std::optional<std::string>& failure, Outbox& outbox, WallTime now);
/// Returns whether all checks pass, or nothing while any of them has no result for the current
/// task. The results that the task inherited from its predecessor do not count.
std::optional<bool> task_health(const Instance& instance);
/// A new leader lists the Mesos results of all tasks, except those of a deployment that it resumes.
void recover_mesos_result(const AppRecord& record, Instance& instance, WallTime now);

/// Returns true if the current deployment checks this instance's readiness.
bool has_readiness_check(const AppRecord& record, const Instance& instance);
void collect_due_readiness_checks(AppRecord& record, WallTime now, std::vector<CheckJob>& jobs);
/// `status` is the HTTP status of the task's response, or 0 if there was none. Sends no event.
void record_readiness_result(const AppRecord& record, Instance& instance, unsigned status);

}  // namespace muster::dev
