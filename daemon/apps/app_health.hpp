#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "api/diagnosis.hpp"
#include "daemon/apps/app_fact.hpp"
#include "daemon/apps/app_tracker.hpp"
#include "daemon/edge/edge_node.hpp"
#include "daemon/health/health.hpp"

// The health record of an app, as pure functions.
namespace muster::daemon {

/// The inputs that are the same for all apps.
struct HealthContext {
  TimePoint now;
  /// Unreachable for Mesos, but their hosts are not known to be down, so their tasks may serve.
  std::set<AgentId> lost_agents = {};
  std::set<TaskKey> canceled_tasks = {};  // see Scheduler::canceled_tasks()
  /// See Scheduler::is_failing_last_resort(). A set could be as large as the whole cluster.
  std::function<bool(const TaskKey&)> is_failing_last_resort = [](const TaskKey&) { return false; };
  EdgeNodeList edge_nodes = {};
  bool is_partitioned = false;  // this node
};

/// The source of all that the commands, the status page and the metrics say about an app's health.
struct AppRecord {
  FindingList findings = {};
  AppFactList facts = {};
  std::map<Reason, std::uint64_t> impaired = {};  // task counts, even if they are no fault yet
  std::uint64_t usable = 0;                       // instances
  std::uint64_t wanted = 0;
  std::uint64_t task_failures = 0;
  std::uint64_t failed_attempts = 0;  // of clients
  std::vector<std::string> vips = {};
  TimePoint assessed_at = {};

  const AppFinding& verdict() const;
  /// Returns the age of the fault, or nothing if the app is neither degraded nor failed.
  api::Age fault_seconds() const;
};
using AppRecords = std::map<std::string, AppRecord>;  // by app ID

/// `facts` are about this app, from any node.
AppRecord assess_app(const TrackedApp& app, AppFactList facts, const HealthContext& context);
api::AppHealth to_api(const AppRecord& record);

/// Returns the status of a route from a fact of kind `route`.
AppFinding assess_route(const AppFact& fact);
/// Returns true if the tasks that these failures concern have since recovered or been replaced.
bool is_resolved(const TrackedApp& app, const AppFact& fact, TimePoint now);
/// Returns true for route errors that no verdict needs.
bool is_obsolete(const TrackedApp& app, const AppFact& fact);

/// Returns a fact for each app whose edge nodes are all on hosts that are down.
AppFactList find_lost_ingress(const AppTracker& tracker, const EdgeNodeList& nodes);

/// Returns true if the app has been unable to serve for long enough to report its VIPs.
bool has_vip_outage(const TrackedApp& app, const AppRecord& record);

/// The start of each outage, by VIP name (`web.marathon:80`).
using VipOutageTimes = std::map<std::string, TimePoint>;
void check_vip_outages(const VipOutageTimes& outages, HealthReport& report);

/// Returns the routes of failed apps on which this edge node fails nearly all requests.
std::vector<std::string> find_failed_routes(const AppRecords& apps, const std::string& node);
/// Call it after check_edge(), because a report has only one finding of the kind `edge`.
void check_failed_routes(const std::vector<std::string>& routes, HealthReport& report);

/// A task without a health check counts as usable before it opens its port, so shorter outages of a
/// VIP are normal.
inline constexpr std::chrono::seconds kVipOutageDelay{30};

}  // namespace muster::daemon
