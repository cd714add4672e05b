#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "api/diagnosis.hpp"
#include "base/member.hpp"
#include "daemon/apps/app_fact.hpp"
#include "daemon/apps/app_tracker.hpp"
#include "daemon/health/health.hpp"

// The health record of an app, as pure functions.
namespace muster::daemon {

/// The inputs that are the same for all apps.
struct HealthContext {
  TimePoint now;
  /// Unreachable for Mesos, but their hosts are not known to be down, so their tasks may serve.
  std::set<AgentId> lost_agents = {};
  std::set<TaskKey> canceled_tasks = {};  // see Scheduler::canceled_tasks()
  std::vector<Member> edge_nodes = {};    // those that serve
  bool is_partitioned = false;            // this node
};

/// Returns the verdict that all commands, the status page and the alerts show. `facts` are about
/// this app, from any node.
api::AppHealth assess_app(const TrackedApp& app, const AppFactList& facts,
                          const HealthContext& context);

/// Returns the status of a route from a fact of kind `route`.
api::Diagnosis assess_route(const AppFact& fact);
/// Returns true if the tasks that these failures concern have since recovered or been replaced.
bool is_resolved(const TrackedApp& app, const AppFact& fact, TimePoint now);
/// Returns true for route errors that no verdict needs. Release 0.5.0 would still count them.
bool is_obsolete(const TrackedApp& app, const AppFact& fact);

/// Returns a fact for each app whose edge nodes are all on hosts that are down.
AppFactList find_lost_ingress(const AppTracker& tracker, const std::vector<Member>& members);

/// Returns true if the app has been unable to serve for long enough to report its VIPs.
bool has_vip_outage(const TrackedApp& app, const api::AppHealth& health, TimePoint now);

/// The start of each outage, by VIP name (`web.marathon:80`).
using VipOutageTimes = std::map<std::string, TimePoint>;
void check_vip_outages(const VipOutageTimes& outages, HealthReport& report);

/// Returns the routes of failed apps on which this edge node fails nearly all requests.
std::vector<std::string> find_failed_routes(const std::map<std::string, api::AppHealth>& apps,
                                            const std::string& node);
/// Call it after check_edge(), because a report has only one finding of the kind `edge`.
void check_failed_routes(const std::vector<std::string>& routes, HealthReport& report);

/// A task without a health check counts as usable before it opens its port, so shorter outages of a
/// VIP are normal.
inline constexpr std::chrono::seconds kVipOutageDelay{30};

}  // namespace muster::daemon
