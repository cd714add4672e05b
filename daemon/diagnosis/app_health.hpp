#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "api/diagnosis.hpp"
#include "daemon/diagnosis/app_tracker.hpp"
#include "daemon/health/health.hpp"

// The health record of an app, as pure functions.
namespace muster::daemon {

/// `facts` are about this app, from any node. `lost_agents` are unreachable for Mesos although
/// their hosts are not known to be down, so their tasks may still serve. `canceled_tasks` is the
/// result of Scheduler::canceled_tasks().
api::AppHealth assess_app(const TrackedApp& app, std::vector<api::AppFact> facts,
                          const std::set<AgentId>& lost_agents,
                          const std::set<TaskKey>& canceled_tasks, TimePoint now);

/// Returns the status of a route from a fact of kind `route`.
api::Diagnosis assess_route(const api::AppFact& fact);

/// Returns true if the app has been unable to serve for long enough to report its VIPs.
bool has_vip_outage(const TrackedApp& app, const api::AppHealth& health);

/// The start of each outage, by VIP name (`web.marathon:80`).
using VipOutageTimes = std::map<std::string, TimePoint>;
void check_vip_outages(const VipOutageTimes& outages, HealthReport& report);

/// Returns the routes of failed apps that fail nearly all requests on this edge node.
std::vector<std::string> find_failed_routes(const std::map<std::string, api::AppHealth>& apps,
                                            const std::string& node);
/// Call it after check_edge(), because a report has only one finding of the kind `edge`.
void check_failed_routes(const std::vector<std::string>& routes, HealthReport& report);

/// A task without a health check counts as usable before it opens its port, so shorter outages of a
/// VIP are normal.
inline constexpr std::chrono::seconds kVipOutageDelay{30};

}  // namespace muster::daemon
