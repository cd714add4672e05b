#pragma once

// Groups the cluster's tasks into apps, and derives each app's exposed ports, instances and routes.
//
// Tasks with the same framework and app ID belong to one app. If their labels differ, as during a
// deployment without Marathon data, the labels of most healthy instances apply, so all edge nodes
// agree without coordination.
//
// Routes and backends begin with an app's first task, and last until review_empty_apps() finds that
// the app is gone. Instances decide only between apps that have exactly the same route.

#include <chrono>
#include <compare>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/cluster_delta.hpp"
#include "base/preference.hpp"
#include "edge/core/access_rules.hpp"
#include "edge/core/canary_access.hpp"
#include "edge/core/cookies.hpp"
#include "edge/core/empty_apps.hpp"
#include "edge/core/rollout.hpp"
#include "edge/core/routes.hpp"
#include "edge/core/rules.hpp"
#include "edge/core/task_versions.hpp"

namespace muster::edge {

/// Why this node cannot connect to an endpoint.
enum class ConnectFailure : std::uint8_t { none, refused, timeout };
using ConnectFailures = std::map<Endpoint, ConnectFailure>;

/// Why tasks of an app are not instances of a port. A later value explains more.
enum class Omission : std::uint8_t {
  none,
  suspended,      // the app is scaled to zero, and has no tasks
  other_version,  // the task's version does not expose the port
  starting,       // the task has no address yet
  no_port,        // the task does not declare the port
  no_vip,         // the VIP in a server template is missing or forbidden
  denied,         // by network policy
};

/// One task's endpoint for an app port.
struct Instance {
  TaskKey task;
  Endpoint endpoint;
  TaskPreference preference = TaskPreference::never;
  bool draining = false;  // drained in favor of a newer version's instance
  ConnectFailure failure = ConnectFailure::none;
  friend auto operator<=>(const Instance&, const Instance&) = default;
};

/// An exposed app port with its instances.
struct ServedPort {
  PortRules rules;
  std::vector<Instance> instances;  // sorted by task
  /// The endpoints that receive requests. As for a VIP, that is the best class of instances that
  /// this node can connect to, or else the best class.
  std::set<Endpoint> serving;
  Omission omission = Omission::none;
  /// The app is suspended, or has had no usable instance since it was created or resumed. False if
  /// that happened before the daemon started.
  bool is_out_of_service = false;
  friend bool operator==(const ServedPort&, const ServedPort&) = default;
};

/// Returns true if network policy denies this node's connections to the task's port.
using PolicyCheck = std::function<bool(const Task&, const TaskPort&)>;

class Apps {
 public:
  using AppLookup = std::function<ScheduledApp(const FrameworkId&, const std::string& id)>;

  explicit Apps(Scope scope);

  /// `find` reports which of the changed apps Marathon is removing.
  void apply(const ClusterDelta&, const AppLookup& find = {});
  /// Replaces the endpoints that this node cannot connect to.
  void set_connect_failures(ConnectFailures failures);
  /// Returns those of the failed endpoints that still belong to an instance that could serve.
  std::set<Endpoint> unreachable_endpoints() const;
  /// Omits the denied instances, also those of this node, which the kernel would not deny. Their
  /// apps get a problem with the label MUSTER_ALLOW. An empty function denies nothing.
  void set_policy_check(PolicyCheck check);
  /// Updates the apps without tasks, and removes those that Marathon has deleted or whose timeout
  /// has expired. `marathon_known` is false while an unlisted app may still exist.
  void review_empty_apps(const AppLookup& find, bool marathon_known, std::chrono::sys_seconds now);
  /// Returns the apps for kEmptyAppsFile if they have changed since the last call.
  std::optional<std::vector<EmptyApp>> consume_empty_apps();
  /// Adds the apps of an earlier run.
  void restore(std::vector<EmptyApp> apps);
  /// Adds an app that Marathon has scaled to zero, unless it is known.
  void add_suspended_app(const FrameworkId&, const MarathonApp&);

  const Scope& scope() const noexcept { return scope_; }
  const std::map<AppPort, ServedPort>& ports() const noexcept { return ports_; }
  const Routes& routes() const noexcept { return routes_; }
  Routes& routes() noexcept { return routes_; }
  /// Returns the label problems by app name.
  const std::map<std::string, std::vector<LabelProblem>>& problems() const noexcept {
    return problems_;
  }
  /// Returns the ports that were added, changed or removed since the last call.
  std::set<AppPort> consume_changed_ports() { return std::exchange(changed_, {}); }

 private:
  struct Key {
    FrameworkId framework;
    std::string id;
    friend auto operator<=>(const Key&, const Key&) = default;
  };
  struct App {
    std::string name;  // unique among all frameworks
    Tasks tasks;
    /// Has the app's labels: one of its tasks, or else its last one. Null if the app is gone.
    std::shared_ptr<const Task> source;
    bool suspended = false;  // Marathon has scaled it to zero
    bool deleted = false;    // Marathon no longer lists it
    std::optional<std::chrono::sys_seconds> empty_since;
    AppRules rules;
    TaskVersions versions;
    std::vector<VipTarget> protected_vips;  // its entries in protected_vips_
  };

  /// The combined rules and instances of apps that share a name.
  struct Merged {
    AppRules rules;
    std::map<AppPort, ServedPort> ports;
  };

  /// The entries that the apps with one AppRules::name have produced.
  struct Published {
    std::set<std::string> names;
    std::set<VipName> vips;
  };
  using Members = std::vector<const App*>;

  static Key app_key_of(const Task&);
  std::string unique_name(const Key&, const Task&) const;
  std::shared_ptr<const Task> with_known_labels(const Change<Task>&) const;
  void remove_task(const Task&, bool has_ended, std::set<Key>& touched);
  void apply_vips(const ClusterDelta&, std::set<std::string>& stale);
  void add_vip_users(const VipName&, std::set<std::string>& stale) const;
  void update_app(const Key&, std::set<std::string>& stale);
  void update_apps(const std::set<Key>& keys, std::set<std::string> stale);
  void update_source(const Key&, App&);
  bool review(App&, const ScheduledApp&, bool marathon_known, std::chrono::sys_seconds now) const;
  void assign_cookies();
  void index_protected_vips(const Key&, App&, std::set<std::string>& stale);
  void add_instances(const App&, const PortRules&, const std::set<TaskId>& draining,
                     ServedPort&) const;
  void add_vip_instances(const App&, const PortRules&, ServedPort&, AppRules& out) const;
  void disable_unprotected_canaries(AppRules&) const;
  static std::vector<AppVersion> versions_of(const Members&);
  ServedPort serve(const PortRules&, const Members&, const std::vector<PortMap>&,
                   AppRules& out) const;
  Merged merge(Members, const std::string& name) const;
  std::vector<Merged> merge_all(const std::string& name) const;
  void refresh(const std::string& name);
  void publish(Merged);
  void put(const AppPort&, ServedPort);

  Scope scope_;
  Scope entry_scope_;  // without reserved domains, because the operator writes [[vip]] entries too
  PolicyCheck is_denied_;
  ConnectFailures connect_failures_;
  std::map<Key, App> apps_;
  std::map<std::string, Key> names_;              // App::name
  std::map<std::string, std::set<Key>> members_;  // by AppRules::name
  std::map<std::string, Published> published_;    // by AppRules::name
  std::map<VipName, IpAddress> vip_addresses_;
  std::map<VipName, std::set<std::string>> vip_users_;  // values are AppRules::name
  /// The access rules of the exposed ports that back each VIP.
  std::map<VipTarget, std::map<Key, AccessRules>> protected_vips_;
  CanaryAccess canary_access_;
  std::set<Key> empty_apps_;  // without tasks
  bool empty_apps_changed_ = false;
  bool has_initial_state_ = false;  // review_empty_apps() has run, so further apps are new
  std::map<AppPort, StickyRoutes> sticky_ports_;
  bool sticky_ports_changed_ = false;
  std::map<AppPort, ServedPort> ports_;
  std::map<std::string, std::vector<LabelProblem>> problems_;
  std::set<AppPort> changed_;
  Routes routes_;
};

}  // namespace muster::edge
