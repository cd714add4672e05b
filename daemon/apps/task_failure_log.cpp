#include "daemon/apps/task_failure_log.hpp"

#include <utility>

#include "base/text.hpp"
#include "daemon/apps/app_fact.hpp"

namespace muster::daemon {
namespace {

constexpr const char* kTaskFailedKind = "task_failed";

}  // namespace

void TaskFailureLog::add(mesos::TaskFailure failure, TimePoint now) {
  local_.push_back({std::move(failure), now});
  if (local_.size() <= kMaxShared) return;
  if (local_.front().at == now) ++displaced_;
  local_.pop_front();
}

std::vector<api::AppFact> TaskFailureLog::shared_facts(TimePoint now) const {
  std::vector<api::AppFact> facts;
  for (const auto& [failure, at] : local_) {
    if (now - at >= kShareTime) continue;
    facts.push_back({.app = failure.app,
                     .kind = kTaskFailedKind,
                     .target = failure.task,
                     .detail = failure.status,
                     .since_seconds = age_seconds(at, now)});
  }
  return facts;
}

std::vector<std::string> TaskFailureLog::take_lines(const std::vector<api::AppFact>& remote,
                                                    TimePoint now) {
  std::erase_if(reported_, [now](const auto& entry) { return now - entry.second >= kShareTime; });
  std::vector<std::string> lines;
  const auto report = [&](const std::vector<api::AppFact>& facts) {
    for (const api::AppFact& fact : facts) {
      if (fact.kind != kTaskFailedKind) continue;
      if (!reported_.insert_or_assign(fact.target, now).second) continue;
      lines.push_back(fact.app + ": task " + fact.target + " failed: " + fact.detail);
    }
  };
  report(shared_facts(now));
  report(remote);
  if (displaced_ > 0)
    lines.push_back(plural(std::exchange(displaced_, 0), "more task") + " failed");
  return lines;
}

}  // namespace muster::daemon
