#include "daemon/diagnosis/app_health.hpp"

#include <algorithm>
#include <utility>

#include "base/text.hpp"
#include "daemon/http/responses.hpp"
#include "daemon/lb/listings.hpp"

namespace muster::daemon {
namespace {

// All times are in seconds.
constexpr std::int64_t kLaunchDelay = 20;      // a scheduler launches a missing task sooner
constexpr std::int64_t kRestartDelay = 60;     // a deployment that stops all tasks takes less
constexpr std::int64_t kSlowStartDelay = 600;  // a new task may start this slowly
constexpr std::int64_t kCrashMemory = 60;      // a complete app has recovered after this long
constexpr std::int64_t kSettleTime = 15;       // exceeds the delay of facts from other nodes
constexpr std::uint64_t kFailedRoutePercent = 90;

std::int64_t age_of(TimePoint then, TimePoint now) {
  return std::chrono::duration_cast<std::chrono::seconds>(now - then).count();
}

std::string describe_caller(const api::AppFact& fact) {
  if (fact.kind == "route") return "ingress clients on " + fact.node;
  return fact.caller.empty() ? "host processes on " + fact.node : fact.caller;
}

class AppAssessment {
 public:
  AppAssessment(const TrackedApp& app, std::vector<api::AppFact> facts, TimePoint now)
      : app_{app},
        now_{now},
        health_{.usable = app.usable, .wanted = app.wanted(), .facts = std::move(facts)} {}

  /// The order of the checks is the order of faults that are equally serious.
  api::AppHealth run(const std::set<AgentId>& lost_agents,
                     const std::set<TaskKey>& canceled_tasks) {
    for (const auto& entry : app_.vips) health_.vips.push_back(vip_label(entry.first));
    add_callers();
    if (app_.configured == 0U) {
      if (!app_.is_up) set_inactive(Reason::suspended, "the app is suspended or deleted");
      return std::move(health_);
    }
    for (const api::AppFact& fact : health_.facts) {
      if (fact.kind == "task_failures") check_crashes(fact);
    }
    if (app_.incomplete_since) check_instances(lost_agents, canceled_tasks);
    for (const api::AppFact& fact : health_.facts) {
      if (fact.kind == "backends" && app_.is_up) check_backends(fact);
      if (fact.kind == "route") check_route(fact);
    }
    for (const api::AppFact& fact : health_.facts) {
      if (fact.kind != "marathon" || !health_.since_seconds) continue;
      health_.status.cause += "; " + fact.detail;
    }
    return std::move(health_);
  }

 private:
  void add_callers() {
    std::set<std::string> callers;
    for (const api::AppFact& fact : health_.facts) {
      if (fact.kind != "refused" && fact.kind != "route") continue;
      health_.failed_attempts += fact.failed;
      health_.total_attempts += fact.total;
      callers.insert(describe_caller(fact));
    }
    health_.callers.assign(callers.begin(), callers.end());
  }

  void set_inactive(Reason reason, std::string cause) {
    if (health_.status.is_ok()) {
      health_.status = diagnosis(Severity::inactive, reason, std::move(cause));
    }
  }

  void add_fault(api::Diagnosis status, std::int64_t age) {
    if (health_.since_seconds && (health_.status.has_failed() || !status.has_failed())) return;
    health_.status = std::move(status);
    health_.since_seconds = age;
  }

  bool has_just_started() const { return age_of(app_.up_or_down_since, now_) < kSettleTime; }

  /// A crash loop lasts while the scheduler's backoff keeps the failed instances missing.
  void check_crashes(const api::AppFact& fact) {
    const bool is_waiting = app_.incomplete_since &&
                            fact.last_seconds <= age_of(*app_.incomplete_since, now_) + kSettleTime;
    if (fact.last_seconds >= kCrashMemory && !is_waiting) return;
    health_.task_failures = std::max(health_.task_failures, fact.failed);
    health_.wanted = std::max<std::uint64_t>(health_.wanted, 1);
    // A task without a health check is usable for a moment before each crash.
    const bool serves = app_.is_up && !has_just_started();
    add_fault(diagnosis(serves ? Severity::degraded : Severity::failed, Reason::crash_loop,
                        "tasks keep failing: " + plural(fact.failed, "failure") +
                            ", the last with " + fact.detail),
              fact.since_seconds);
  }

  /// Returns true if the missing instances can no longer be part of a normal deployment.
  bool is_overdue(const std::map<Reason, std::uint64_t>& reasons) const {
    if (app_.faulty > 0) return true;
    // Without a usable task, the canceled ones receive the traffic as last resorts.
    if (app_.is_up && reasons.contains(Reason::readiness_canceled)) return true;
    if (reasons.empty() && age_of(app_.changed_at, now_) >= kLaunchDelay) return true;
    const bool is_outage = !app_.is_up && (app_.has_served || reasons.contains(Reason::unhealthy));
    return age_of(std::max(*app_.incomplete_since, app_.progress_at), now_) >=
           (is_outage ? kRestartDelay : kSlowStartDelay);
  }

  void check_instances(const std::set<AgentId>& lost_agents,
                       const std::set<TaskKey>& canceled_tasks) {
    std::map<Reason, std::uint64_t> reasons;
    bool serves = app_.is_up;
    for (const auto& [key, task] : app_.impaired) {
      if (task.reason >= Reason::no_tasks) continue;  // a label error
      const bool is_canceled =
          task.reason == Reason::health_pending && canceled_tasks.contains(key);
      ++reasons[is_canceled ? Reason::readiness_canceled : task.reason];
      serves =
          serves || (task.reason == Reason::agent_unreachable && lost_agents.contains(task.agent));
    }
    if (reasons.empty() && !app_.configured) {
      return set_inactive(Reason::no_tasks, "the app's tasks have ended");
    }
    const Reason missing = app_.is_up ? Reason::instances_missing : Reason::no_tasks;
    const Reason reason = reasons.empty() ? missing : reasons.begin()->first;
    std::string cause = join(reasons, "; ", [](const auto& entry) {
      return std::string{condition_text(entry.first)} + " (" + plural(entry.second, "task") + ')';
    });
    if (cause.empty()) cause = app_.is_up ? "the other tasks are missing" : "no task is running";
    if (is_overdue(reasons)) {
      add_fault(diagnosis(serves ? Severity::degraded : Severity::failed, reason, cause),
                age_of(app_.is_up ? *app_.incomplete_since : app_.up_or_down_since, now_));
    } else if (!app_.is_up) {
      set_inactive(reason, cause);
    }
  }

  void check_backends(const api::AppFact& fact) {
    const bool refuses = fact.detail == "refused";
    add_fault(diagnosis(Severity::failed,
                        refuses ? Reason::connection_refused : Reason::connection_timeout,
                        "the tasks run, but all connections from " + fact.node + " to " +
                            fact.target + (refuses ? " are refused" : " time out")),
              fact.since_seconds);
  }

  /// The clients' errors from a time without usable instances say nothing about the current ones.
  void check_route(const api::AppFact& fact) {
    const bool is_outdated = age_of(app_.up_or_down_since, now_) < fact.last_seconds + kSettleTime;
    if (!app_.is_up || is_outdated) return;
    api::Diagnosis status = assess_route(fact);
    status.cause = "route " + fact.target + " on " + fact.node + ": " + status.cause;
    add_fault(std::move(status), fact.since_seconds);
  }

  const TrackedApp& app_;
  TimePoint now_;
  api::AppHealth health_;
};

}  // namespace

api::AppHealth assess_app(const TrackedApp& app, std::vector<api::AppFact> facts,
                          const std::set<AgentId>& lost_agents,
                          const std::set<TaskKey>& canceled_tasks, TimePoint now) {
  return AppAssessment{app, std::move(facts), now}.run(lost_agents, canceled_tasks);
}

api::Diagnosis assess_route(const api::AppFact& fact) {
  const bool has_failed = fact.failed * 100 >= fact.total * kFailedRoutePercent;
  return diagnosis(has_failed ? Severity::failed : Severity::degraded, Reason::route_errors,
                   std::to_string(fact.failed) + " of " + plural(fact.total, "request") +
                       " have failed with " + fact.detail);
}

bool has_vip_outage(const TrackedApp& app, const api::AppHealth& health) {
  if (!health.status.has_failed()) return false;
  if (parse_reason(health.status.reason) == Reason::crash_loop) {
    return health.since_seconds >= kSettleTime;
  }
  return !app.is_up &&
         health.since_seconds >= (app.has_served ? kVipOutageDelay.count() : kSlowStartDelay);
}

void check_vip_outages(const VipOutageTimes& outages, HealthReport& report) {
  if (outages.empty()) return;
  const auto names = convert_all(outages, [](const auto& entry) { return entry.first; });
  report.fail("vips_empty",
              plural(names.size(), "VIP has", "VIPs have") +
                  " no usable backend, so connections fail: " + some_of(names, kMaxListed));
  report.findings.back().start =
      std::ranges::min_element(outages, {}, &VipOutageTimes::value_type::second)->second;
}

std::vector<std::string> find_failed_routes(const std::map<std::string, api::AppHealth>& apps,
                                            const std::string& node) {
  std::vector<std::string> routes;
  for (const auto& [id, health] : apps) {
    if (!health.status.has_failed()) continue;  // for example, the app is suspended
    for (const api::AppFact& fact : health.facts) {
      if (fact.kind != "route" || fact.node != node || !assess_route(fact).has_failed()) continue;
      routes.push_back(fact.target + " (" + id + ')');
    }
  }
  return routes;
}

void check_failed_routes(const std::vector<std::string>& routes, HealthReport& report) {
  if (routes.empty()) return;
  const std::string text = "Ingress requests fail for " + some_of(routes, kMaxListed) +
                           "; run `muster apps` for details";
  const auto other = std::ranges::find(report.findings, std::string_view{"edge"}, &Finding::kind);
  if (other == report.findings.end()) return report.warn("edge", text);
  if (other->level == Level::warn) other->text += ". " + text;
}

}  // namespace muster::daemon
