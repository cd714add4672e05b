#pragma once

// Groups the cluster's tasks into apps, and derives each app's exposed ports, instances and routes.
//
// Tasks with the same framework and app ID belong to one app. If their labels differ, as during a
// deployment without Marathon data, the labels of most healthy instances apply, so all edge nodes
// agree without coordination.
//
// Routes and backends do not depend on instances. They begin with an app's first task, and last
// until review_empty_apps() finds that the app is gone.

#include <chrono>
#include <compare>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/cluster_delta.hpp"
#include "edge/core/access_rules.hpp"
#include "edge/core/canary_access.hpp"
#include "edge/core/cookies.hpp"
#include "edge/core/empty_apps.hpp"
#include "edge/core/rollout.hpp"
#include "edge/core/routes.hpp"
#include "edge/core/rules.hpp"

namespace muster::edge {

/// One task's endpoint for an app port.
struct Instance {
  TaskKey task;
  Endpoint endpoint;
  bool healthy = false;    // running, and not failing a health check
  bool host_down = false;  // its host is unreachable
  bool draining = false;   // drained in favor of a newer version's instance
  friend auto operator<=>(const Instance&, const Instance&) = default;
};

/// An exposed app port with its instances.
struct ServedPort {
  PortRules rules;
  std::vector<Instance> instances;  // sorted by task
  /// The endpoints that receive requests. Unreachable hosts are included only if no other instance
  /// remains, because failure detection is then more likely to be wrong.
  std::set<Endpoint> serving;
  bool has_denied_task = false;  // network policy keeps a task out of `instances`
  friend bool operator==(const ServedPort&, const ServedPort&) = default;
};

/// Returns true if network policy denies this node's connections to the task's port.
using PolicyCheck = std::function<bool(const Task&, const TaskPort&)>;

class Apps {
 public:
  using AppLookup = std::function<ScheduledApp(const FrameworkId&, const std::string& id)>;

  explicit Apps(Scope scope);

  void apply(const ClusterDelta&);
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
  using Tasks = std::map<TaskKey, std::shared_ptr<const Task>>;
  struct App {
    std::string name;  // unique among all frameworks
    Tasks tasks;
    AppMemory memory;  // `source` is null if the app is gone
    AppRules rules;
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
  std::shared_ptr<const Task> with_known_labels(std::shared_ptr<const Task>) const;
  void remove_task(const Task&, bool has_ended, std::set<Key>& touched);
  void apply_vips(const ClusterDelta&, std::set<std::string>& stale);
  void add_vip_users(const VipName&, std::set<std::string>& stale) const;
  void update_app(const Key&, std::set<std::string>& stale);
  void update_apps(const std::set<Key>& keys, std::set<std::string> stale);
  void update_memory(const Key&, App&);
  bool review(AppMemory&, const ScheduledApp&, bool marathon_known,
              std::chrono::sys_seconds now) const;
  void assign_cookies();
  void index_protected_vips(const Key&, App&, const Task*, std::set<std::string>& stale);
  void add_vip_instances(const App&, const PortRules&, ServedPort&, AppRules& out) const;
  void disable_unprotected_canaries(AppRules&) const;
  static std::vector<AppVersion> versions_of(const Members&);
  Merged merge(Members, const std::string& name) const;
  std::vector<Merged> merge_all(const std::string& name) const;
  void refresh(const std::string& name);
  void publish(Merged);
  void put(const AppPort&, ServedPort);

  Scope scope_;
  PolicyCheck is_denied_;
  std::map<Key, App> apps_;
  std::map<std::string, Key> names_;              // App::name
  std::map<std::string, std::set<Key>> members_;  // by AppRules::name
  std::map<std::string, Published> published_;    // by AppRules::name
  std::map<VipName, IpAddress> vip_addresses_;
  std::map<VipName, std::set<std::string>> vip_users_;  // values are AppRules::name
  /// The access rules of the exposed ports that back each VIP.
  std::map<VipTarget, std::map<Key, AccessRules>> protected_vips_;
  CanaryAccess canary_access_;
  std::set<Key> empty_apps_;      // without tasks
  std::set<Key> unhealthy_apps_;  // have served, and now have only tasks that cannot
  bool empty_apps_changed_ = false;
  std::map<AppPort, StickyRoutes> sticky_ports_;
  bool sticky_ports_changed_ = false;
  std::map<AppPort, ServedPort> ports_;
  std::map<std::string, std::vector<LabelProblem>> problems_;
  std::set<AppPort> changed_;
  Routes routes_;
};

}  // namespace muster::edge
