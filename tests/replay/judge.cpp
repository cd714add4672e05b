#include "tests/replay/judge.hpp"

#include <algorithm>
#include <sstream>

namespace muster::testing::replay {
namespace {

constexpr const char* kNotListening = "a task that does not listen is a backend";
constexpr std::size_t kShortUuidLength = 8;

}  // namespace

void Judge::apply(const Line& line) {
  if (line.kind == "truth") {
    apply_truth(line);
  } else if (line.kind == "marathon_body" && line.text("url").starts_with("/v2/apps/")) {
    apply_readiness_results(line);
  } else if (line.kind == "mesos_event" && line.fields.at("data").at("type") == "TASK_UPDATED") {
    const boost::json::value& update = line.fields.at("data").at("task_updated");
    const std::string task{update.at("status").at("task_id").at("value").as_string()};
    mesos_states_[task] = update.at("state").as_string();
  }
}

void Judge::apply_truth(const Line& line) {
  Truth& truth = truths_[line.text("address")];
  if (truth.task != line.text("task")) truth = {.task = line.text("task")};
  truth.has_listened = truth.has_listened || truth.condition != Condition::not_listening;
  truth.since = line.time;
  truth.has_served = false;
  if (!line.fields.at("listening").as_bool()) {
    truth.condition = Condition::not_listening;
  } else if (line.fields.at("health") != 200) {
    truth.condition = Condition::unhealthy;
  } else {
    truth.condition = line.fields.at("ready") == 200 ? Condition::good : Condition::unready;
  }
  const auto early = violations_.find({kNotListening, truth.task});
  if (early != violations_.end() && line.time - early->second.first <= kTruthDelay) {
    violations_.erase(early);
  }
}

void Judge::apply_readiness_results(const Line& line) {
  reported_unready_.clear();
  boost::system::error_code missing;
  const auto* const results =
      line.fields.at("body").find_pointer("/app/readinessCheckResults", missing);
  if (results == nullptr) return;
  for (const boost::json::value& result : results->as_array()) {
    if (!result.at("ready").as_bool()) reported_unready_.emplace(result.at("taskId").as_string());
  }
}

void Judge::check(const std::set<std::string>& backends, Duration now) {
  const bool has_good_backend = std::ranges::any_of(truths_, [&backends](const auto& entry) {
    return entry.second.condition == Condition::good && backends.contains(entry.first);
  });
  if (has_good_backend) ++checks_with_good_backend_;
  for (const std::string& address : backends) {
    if (!truths_.contains(address)) record("a backend is no task's address", address, now);
  }
  for (auto& [address, truth] : truths_) {
    const bool awaits_check = reported_unready_.contains(truth.task);
    if (awaits_check && truth.condition == Condition::good) truth.since = now;
    if (backends.contains(address)) {
      truth.has_served = truth.condition == Condition::good;
      check_backend(truth, has_good_backend, now);
    } else {
      check_excluded(truth, has_good_backend, now);
    }
  }
}

void Judge::check_backend(const Truth& truth, bool has_good_backend, Duration now) {
  const auto is_overdue = [&](Duration delay) {
    return !truth.has_listened || now - truth.since > delay;
  };
  switch (truth.condition) {
    case Condition::good:
      break;
    case Condition::unhealthy:
      if (is_overdue(kCheckDelay)) record("an unhealthy task is a backend", truth.task, now);
      break;
    case Condition::unready:
      if (has_good_backend) record("an unready task is a backend", truth.task, now);
      break;
    case Condition::not_listening:
      if (has_good_backend && is_overdue(kExitDelay)) {
        record(kNotListening, truth.task, now);
      }
      break;
  }
}

void Judge::check_excluded(const Truth& truth, bool has_good_backend, Duration now) {
  if (truth.condition != Condition::good) return;
  if (!truth.has_served && now - truth.since <= kCheckDelay) return;
  const auto known = mesos_states_.find(truth.task);
  const std::string state = known == mesos_states_.end() ? "TASK_RUNNING" : known->second;
  if (state == "TASK_RUNNING") {
    record("a good task is no backend", truth.task, now);
  } else if ((state == "TASK_UNREACHABLE" || state == "TASK_KILLING") && !has_good_backend) {
    record("the last good task is no backend", truth.task, now);
  }
}

void Judge::record(const std::string& rule, const std::string& task, Duration now) {
  violations_.try_emplace({rule, task}, Period{now, now}).first->second.last = now;
}

std::set<std::string> Judge::violations() const {
  std::set<std::string> found;
  for (const auto& [key, period] : violations_) {
    const auto& [rule, task] = key;
    found.insert(task.substr(task.find('-') + 1, kShortUuidLength) + ": " + rule);
  }
  return found;
}

std::string Judge::report() const {
  std::ostringstream text;
  for (const auto& [key, period] : violations_) {
    text << "\n  from " << period.first.count() << " to " << period.last.count()
         << " ms: " << key.first << ": " << key.second;
  }
  return text.str();
}

}  // namespace muster::testing::replay
