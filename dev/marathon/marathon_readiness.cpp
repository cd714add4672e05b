#include <algorithm>

#include "dev/marathon/marathon_state.hpp"

// Marathon's readiness checks. They run only during a deployment and produce no events.

namespace muster::dev {

bool has_readiness_check(const Marathon::AppRecord& record, const Marathon::Instance& instance) {
  return record.app.readiness_check && record.deployment &&
         instance.version == record.deployment->version;
}

std::vector<Marathon::Job> Marathon::due_readiness_checks(WallTime now) {
  std::vector<Job> jobs;
  for (auto& [id, record] : apps_) {
    for (auto& [key, instance] : record.instances) {
      if (!has_readiness_check(record, instance) || instance.state != MesosState::running ||
          instance.ready == true || instance.next_readiness_check > now) {
        continue;
      }
      instance.next_readiness_check =
          now + static_cast<WallTime>(record.app.readiness_check->interval_seconds * 1e9);
      jobs.push_back({.app_id = id, .task_id = instance.task_id, .check = 0});
    }
  }
  return jobs;
}

void Marathon::readiness_result(const Job& job, unsigned status, WallTime now) {
  const auto [record, instance] = find(job.task_id);
  if (instance == nullptr || !has_readiness_check(*record, *instance) || instance->ready == true)
    return;
  const std::vector<unsigned>& statuses = record->app.readiness_check->ready_statuses;
  instance->ready = std::ranges::find(statuses, status) != statuses.end();
  end_deployment_if_done(*record, now);
}

}  // namespace muster::dev
