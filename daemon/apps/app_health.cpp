#include "daemon/apps/app_health.hpp"

#include <algorithm>
#include <utility>

#include "base/gossip_tags.hpp"
#include "base/text.hpp"
#include "daemon/edge/edge_tag.hpp"
#include "daemon/http/responses.hpp"
#include "daemon/lb/listings.hpp"

namespace muster::daemon {
namespace {

// All times are in seconds.
constexpr std::int64_t kLaunchDelay = 20;      // a scheduler launches a missing task sooner
constexpr std::int64_t kRestartDelay = 60;     // a deployment that stops all tasks takes less
constexpr std::int64_t kSlowStartDelay = 600;  // a new task may start this slowly
constexpr std::int64_t kCrashMemory = 60;      // a complete app has recovered after this long
constexpr std::int64_t kSettleTime = AppTracker::kSettleTime.count();
constexpr std::int64_t kRecentRefusal = 10;  // two samples

std::string describe_caller(const AppFact& fact) {
  if (fact.kind == FactKind::route) return "ingress clients on " + fact.node;
  return fact.caller.empty() ? "host processes on " + fact.node : fact.caller;
}

bool counts_clients(const AppFact& fact) {
  return fact.kind == FactKind::refused || fact.kind == FactKind::route;
}

/// After a restart of the daemon, only failing clients distinguish an outage from a first start.
bool was_in_service(const TrackedApp& app, const api::AppHealth& health) {
  return app.has_served || (app.may_have_served && health.failed_attempts >= kMinClientFailures);
}

bool spans_recovery(const TrackedApp& app, const AppFact& fact) {
  const auto is_within = [&fact](TimePoint recovery) {
    return fact.first < recovery + kSampleLag && recovery + kSampleLag < fact.last;
  };
  return counts_clients(fact) && is_lasting(fact) && std::ranges::any_of(app.recoveries, is_within);
}

/// Returns true if the route has failed while the app had usable tasks, so that no outage of the
/// tasks explains its errors.
bool fails_despite_tasks(const TrackedApp& app, const AppFact& fact) {
  return app.route_failed_at > fact.first ||
         (app.is_up && fact.last >= app.up_or_down_since + kSampleLag);
}

Severity severity_of(bool serves) {
  return serves ? Severity::degraded : Severity::failed;
}

std::string describe_age(std::int64_t seconds) {
  return seconds < 120 ? std::to_string(seconds) + " s ago"
                       : std::to_string(seconds / 60) + " min ago";
}

class AppAssessment {
 public:
  AppAssessment(const TrackedApp& app, const AppFactList& facts, const HealthContext& context)
      : app_{app},
        facts_{facts},
        context_{context},
        health_{.usable = app.usable, .wanted = app.wanted()} {}

  /// The order of the checks is the order of faults that are equally serious.
  api::AppHealth run() {
    for (const auto& entry : app_.vips) health_.vips.push_back(vip_label(entry.first));
    add_facts();
    if (app_.configured == 0U) {
      if (app_.is_up) return std::move(health_);
      set_inactive(Reason::suspended,
                   (app_.is_deleted ? "the app was deleted " : "the app was scaled to zero ") +
                       describe_age(age(app_.configured_at)));
      return std::move(health_);
    }
    for (const AppFact& fact : facts_) {
      if (fact.kind != FactKind::task_failures) continue;
      check_crashes(fact.failed, fact.first, fact.last, "the last with " + fact.detail);
    }
    if (const auto& kills = app_.health_kills; kills.is_loop()) {
      check_crashes(kills.count, kills.first, kills.last, "each killed after failed health checks");
    }
    if (app_.incomplete_since) check_instances();
    for (const AppFact& fact : facts_) {
      if (fact.kind != FactKind::marathon || !health_.since_seconds) continue;
      if (health_.status.reason != "cut_off") health_.status.cause += "; " + fact.detail;
    }
    if (app_.is_up) check_traffic();
    check_flapping();
    if (!app_.is_up) check_restart();
    if (app_.is_up) check_other_conditions();
    return std::move(health_);
  }

 private:
  std::int64_t age(TimePoint then) const {
    return std::max<std::int64_t>((context_.now - then) / std::chrono::seconds{1}, 0);
  }

  void add_facts() {
    std::set<std::string> callers;
    for (const AppFact& fact : facts_) {
      health_.facts.push_back(to_api(fact, context_.now));
      if (!counts_clients(fact)) continue;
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

  void add_fault(api::Diagnosis status, TimePoint start) {
    if (health_.since_seconds && (health_.status.has_failed() || !status.has_failed())) return;
    health_.status = std::move(status);
    health_.since_seconds = age(start);
  }

  /// A crash loop lasts while the scheduler's backoff keeps the failed instances missing. Without
  /// the scheduler's count, only clients show that the app has not been deleted.
  void check_crashes(std::uint64_t count, TimePoint first, TimePoint last,
                     const std::string& detail) {
    const bool is_wanted = app_.configured || app_.tasks > 0 || !health_.callers.empty();
    const bool is_waiting = is_wanted && app_.incomplete_since &&
                            age(last) <= age(*app_.incomplete_since) + kSettleTime;
    if (age(last) >= (is_waiting ? AppTracker::kMaxLoopPeriod.count() : kCrashMemory)) return;
    health_.task_failures = std::max(health_.task_failures, count);
    health_.wanted = std::max<std::uint64_t>(health_.wanted, 1);
    // A passed check proves nothing if the same release has just failed after passing it.
    const bool trusts_check = !app_.was_up_briefly || !app_.is_relaunched;
    // A task without a health check is usable for a moment before each crash.
    const bool serves = (trusts_check && app_.healthy > 0) ||
                        (app_.is_up && age(app_.up_or_down_since) >= kSettleTime);
    add_fault(diagnosis(severity_of(serves), Reason::crash_loop,
                        "tasks keep failing: " + plural(count, "failure") + ", " + detail),
              first);
  }

  /// Returns true if the missing instances can no longer be part of a normal deployment.
  bool is_overdue(const std::map<Reason, std::uint64_t>& reasons) const {
    if (app_.faulty > 0) return true;
    // Without a usable task, the canceled ones receive the traffic as last resorts.
    if (app_.is_up && reasons.contains(Reason::readiness_canceled)) return true;
    if (reasons.empty() && age(app_.changed_at) >= kLaunchDelay) return true;
    const bool is_outage =
        !app_.is_up && (was_in_service(app_, health_) || reasons.contains(Reason::unhealthy));
    return age(std::max(*app_.incomplete_since, app_.progress_at)) >=
           (is_outage ? kRestartDelay : kSlowStartDelay);
  }

  void check_instances() {
    std::map<Reason, std::uint64_t> reasons;
    bool serves = app_.is_up;
    for (const auto& [key, task] : app_.impaired) {
      if (group_of(task.reason) == ReasonGroup::label) continue;  // the task is usable
      const bool is_canceled =
          task.reason == Reason::health_pending && context_.canceled_tasks.contains(key);
      ++reasons[is_canceled ? Reason::readiness_canceled : task.reason];
      serves |=
          task.reason == Reason::agent_unreachable && context_.lost_agents.contains(task.agent);
    }
    if (reasons.empty() && !app_.configured) {
      return set_inactive(Reason::no_tasks,
                          "the app's last task ended " + describe_age(age(app_.changed_at)));
    }
    if (app_.may_await_deployment() &&
        std::ranges::count(facts_, FactKind::not_queued, &AppFact::kind) > 0) {
      if (app_.is_up) return;
      return set_inactive(Reason::starting, "the app waits for an earlier step of its deployment");
    }
    const Reason missing = app_.is_up ? Reason::instances_missing : Reason::no_tasks;
    Reason reason = reasons.empty() ? missing : reasons.begin()->first;
    std::string cause = join(reasons, "; ", [](const auto& entry) {
      return std::string{condition_text(entry.first)} + " (" + plural(entry.second, "task") + ')';
    });
    if (cause.empty()) cause = app_.is_up ? "the other tasks are missing" : "no task is running";
    if (reason == Reason::host_down && context_.is_partitioned) {
      reason = Reason::cut_off;
      cause = "this node is partitioned from the hosts of the app's tasks";
    }
    if (is_overdue(reasons)) {
      add_fault(diagnosis(severity_of(serves), reason, cause),
                app_.is_up ? *app_.incomplete_since : app_.up_or_down_since);
    } else if (!app_.is_up) {
      set_inactive(reason, cause);
    }
  }

  /// Finds out whether clients reach the usable instances. Causes come before their symptoms.
  void check_traffic() {
    for (const AppFact& fact : facts_) {
      if (fact.reason == Reason::container_closed) check_closed(fact);
      if (explains_route_errors(fact)) check_unserved(fact);
    }
    for (const AppFact& fact : facts_) {
      if (is_resolved(app_, fact, context_.now)) {
        if (fact.kind == FactKind::route && fails_despite_tasks(app_, fact)) check_new_tasks(fact);
        continue;
      }
      if (fact.kind == FactKind::refused && is_lasting(fact)) check_refusals(fact);
      if (fact.kind == FactKind::backends) check_backends(fact);
      if (fact.kind == FactKind::route) check_route(fact);
    }
  }

  bool explains_route_errors(const AppFact& fact) const {
    if (fact.kind != FactKind::unserved || fact.is_partial || fact.reason == Reason::edge) {
      return false;
    }
    return std::ranges::any_of(facts_, [&fact](const AppFact& errors) {
      return errors.kind == FactKind::route && errors.node == fact.node &&
             errors.target == fact.target;
    });
  }

  /// These may cost no traffic, so they come after the failures of clients.
  void check_other_conditions() {
    for (const bool is_label : {false, true}) {
      for (const AppFact& fact : facts_) {
        if (fact.kind != FactKind::unserved || fact.reason == Reason::container_closed) continue;
        if ((group_of(fact.reason) == ReasonGroup::label) == is_label) check_unserved(fact);
      }
    }
  }

  bool do_all_edge_nodes_report(Reason reason) const {
    return std::ranges::all_of(context_.edge_nodes, [&](const Member& node) {
      if (reason == Reason::edge && !may_serve_any_group(node, app_.edge_groups)) return true;
      return std::ranges::any_of(facts_, [&](const AppFact& fact) {
        return fact.reason == reason && fact.node == node.address();
      });
    });
  }

  void check_unserved(const AppFact& fact) {
    if (fact.reason == Reason::ok) return;  // the code of a later version
    if (fact.reason == Reason::no_edge_group && !do_all_edge_nodes_report(fact.reason)) return;
    // Marathon gives each port a service port, even if all clients use the app's VIP.
    const bool is_service_port =
        fact.reason == Reason::route_rejected && fact.target.starts_with(':');
    bool serves = fact.is_partial || (is_service_port && !app_.vips.empty());
    std::string subject;
    if (fact.reason == Reason::edge) {
      serves |= !do_all_edge_nodes_report(fact.reason);
      subject = "the ingress on " + fact.node + ": ";
    } else if (group_of(fact.reason) == ReasonGroup::route ||
               group_of(fact.reason) == ReasonGroup::task_fault) {
      subject = "route " + fact.target + " on " + fact.node + ": ";
    }
    if (!serves && health_.status.reason == "route_errors" && !health_.status.has_failed()) {
      // The reason selects the alert, which must keep firing.
      health_.status = diagnosis(Severity::failed, Reason::route_errors,
                                 health_.status.cause + "; " + subject + fact.detail);
      return;
    }
    add_fault(diagnosis(severity_of(serves), fact.reason, subject + fact.detail), fact.first);
  }

  /// The fact's detail is "CAUSE; FIX".
  void check_closed(const AppFact& fact) {
    const auto closed =
        static_cast<std::uint64_t>(std::ranges::count(facts_, fact.reason, &AppFact::reason));
    const std::size_t fix = fact.detail.rfind("; ");
    api::Diagnosis status = diagnosis(severity_of(closed < app_.usable), fact.reason,
                                      plural(closed, "instance is", "instances are") +
                                          " closed, because " + fact.detail.substr(0, fix));
    if (fix != std::string::npos) status.next_step = fact.detail.substr(fix + 2);
    add_fault(std::move(status), fact.first);
  }

  void check_refusals(const AppFact& fact) {
    const Severity severity = severity_of(age(fact.last) >= kRecentRefusal);
    if (std::ranges::count(health_.vips, fact.target) == 0) {
      add_fault(diagnosis(app_.has_kept_vip ? Severity::degraded : severity, Reason::vip_removed,
                          "clients still connect to " + fact.target +
                              ", which the app no longer declares"),
                fact.first);
    } else if (fact.last > app_.progress_at + kSampleLag) {
      api::Diagnosis status = diagnosis(severity, Reason::connection_refused,
                                        fact.target + " has no backend on " + fact.node);
      status.next_step = "Run `muster vip " + fact.target + "` on that node";
      add_fault(std::move(status), fact.first);
    }
  }

  void check_backends(const AppFact& fact) {
    const bool refuses = fact.reason == Reason::connection_refused;
    add_fault(diagnosis(Severity::failed, fact.reason,
                        "the tasks run, but all connections from " + fact.node + " to " +
                            fact.target + (refuses ? " are refused" : " time out")),
              fact.first);
  }

  void check_route(const AppFact& fact) {
    api::Diagnosis status = assess_route(fact);
    status.cause = "route " + fact.target + " on " + fact.node + ": " + status.cause;
    add_fault(std::move(status), fact.first);
  }

  /// New tasks may fail like the old ones, so the fault and its alert last until the fact expires.
  void check_new_tasks(AppFact fact) {
    fact.is_partial = true;
    fact.detail += "; the tasks have since recovered or been replaced";
    check_route(fact);
  }

  /// A restart of all tasks does not interrupt the fault of a route.
  void check_restart() {
    if (age(app_.up_or_down_since) >= kRestartDelay) return;
    for (const AppFact& fact : facts_) {
      if (fact.kind == FactKind::route && fails_despite_tasks(app_, fact)) check_route(fact);
    }
  }

  /// If clients have failed before and after a recovery, the fault continues through the next one.
  void check_flapping() {
    for (const AppFact& fact : facts_) {
      if (!spans_recovery(app_, fact)) continue;
      add_fault(diagnosis(severity_of(app_.is_up), Reason::unhealthy,
                          "the app repeatedly loses all usable instances"),
                fact.first);
      health_.since_seconds = std::max(*health_.since_seconds, age(fact.first));
    }
  }

  const TrackedApp& app_;
  const AppFactList& facts_;
  const HealthContext& context_;
  api::AppHealth health_;
};

}  // namespace

api::AppHealth assess_app(const TrackedApp& app, const AppFactList& facts,
                          const HealthContext& context) {
  return AppAssessment{app, facts, context}.run();
}

api::Diagnosis assess_route(const AppFact& fact) {
  return diagnosis(severity_of(fact.is_partial), Reason::route_errors,
                   std::to_string(fact.failed) + " of " + plural(fact.total, "request") +
                       " have failed with " + fact.detail);
}

bool is_resolved(const TrackedApp& app, const AppFact& fact, TimePoint now) {
  if (!app.is_up) return false;
  const TimePoint last = is_condition(fact.kind) ? now : fact.last;
  const bool are_all_new = !app.incomplete_since && app.usable_since.front() > fact.first;
  return last < std::max(app.up_or_down_since, are_all_new ? app.shrunk_at : TimePoint::min()) +
                    kSampleLag;
}

bool is_obsolete(const TrackedApp& app, const AppFact& fact) {
  return fact.kind == FactKind::route && app.is_up && !fails_despite_tasks(app, fact) &&
         !spans_recovery(app, fact);
}

AppFactList find_lost_ingress(const AppTracker& tracker, const std::vector<Member>& members) {
  std::vector<Member> down;
  std::vector<Member> others;  // HAProxy keeps serving while its daemon is down
  for (const Member& node : members) {
    if (node.tag(kEdgeTag))
      (node.status == MemberStatus::host_down ? down : others).push_back(node);
  }
  AppFactList facts;
  for (const Member& node : down) {
    for (const auto& [id, app] : tracker.apps()) {
      const std::set<std::string>& groups = app.edge_groups;
      const auto may_serve = [&](const Member& other) {
        return may_serve_any_group(other, groups);
      };
      if (groups.empty() || !serves_any_group(node, groups) ||
          std::ranges::any_of(others, may_serve))
        continue;
      facts.push_back(
          unserved_fact(id, diagnosis(Severity::failed, Reason::edge, "the host is down")));
      facts.back().node = node.address();
    }
  }
  return facts;
}

bool has_vip_outage(const TrackedApp& app, const api::AppHealth& health, TimePoint now) {
  if (!health.status.has_failed() || parse_reason(health.status.reason) == Reason::route_errors)
    return false;
  if (parse_reason(health.status.reason) == Reason::crash_loop) {
    const bool is_harmless_gap =
        now < app.stable_until + kVipOutageDelay && health.failed_attempts < kMinClientFailures;
    return health.since_seconds >= kSettleTime && !is_harmless_gap;
  }
  return !app.is_up &&
         health.since_seconds >=
             (was_in_service(app, health) ? kVipOutageDelay.count() : kSlowStartDelay);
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
      // The edge node has other problems for the other routes that it does not serve.
      const bool is_route =
          fact.kind == "route" || (fact.reason == "label_invalid" && !fact.target.empty());
      if (!is_route || fact.node != node || fact.partial) continue;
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
