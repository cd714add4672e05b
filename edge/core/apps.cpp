#include "edge/core/apps.hpp"

#include <algorithm>
#include <utility>

#include "base/app_name.hpp"
#include "base/policy_labels.hpp"
#include "base/task_identity.hpp"
#include "base/task_origin.hpp"
#include "edge/core/backends.hpp"
#include "edge/core/domains.hpp"

namespace muster::edge {
namespace {

constexpr std::string_view kDefaultFramework =
    "marathon";  // its app names never get the framework name as a suffix

bool can_serve(const Task& task) {
  return backend_weight(task).value_or(0) > 0;
}

/// Returns the address at which HAProxy reaches the port. A loopback address is accepted only if it
/// is the agent's own address, as in a single-machine cluster.
const Endpoint* endpoint_of(const Task& task, const TaskPort& port) {
  for (const Endpoint& at : port.endpoints) {
    if (!at.address.is_unicast()) continue;
    if (!at.address.is_loopback() ||
        std::ranges::find(task.agent_addresses, at.address) != task.agent_addresses.end()) {
      return &at;
    }
  }
  return nullptr;
}

bool is_usable(const Instance& one) {
  return one.preference == TaskPreference::serving && !one.draining &&
         one.failure == ConnectFailure::none;
}

std::set<Endpoint> serving_endpoints(const std::vector<Instance>& instances) {
  std::set<Endpoint> serving;
  std::optional<std::pair<bool, TaskPreference>> best;
  for (const Instance& one : instances) {
    if (one.preference == TaskPreference::never || one.draining) continue;
    const std::pair rank{one.failure != ConnectFailure::none, one.preference};
    if (!best || rank < *best) {
      best = rank;
      serving.clear();
    }
    if (rank == *best) serving.insert(one.endpoint);
  }
  return serving;
}

Availability availability_of(const ServedPort& served) {
  if (std::ranges::any_of(served.instances, is_usable)) return Availability::usable;
  return served.serving.empty() ? Availability::none : Availability::last_resort;
}

/// Marathon's list of apps does not include pods.
bool is_deleted(const Task& task, const ScheduledApp& scheduled) {
  return scheduled.definition == nullptr && scheduled.has_app_list &&
         is_marathon_task(task.id, task.name) && !is_pod_task(task.id);
}

const PortRules* find_port(const AppRules& rules, std::size_t index) {
  const auto found = std::ranges::find(rules.ports, index, &PortRules::index);
  return found == rules.ports.end() ? nullptr : &*found;
}

AppVersion version_of(const std::string& app, const AppRules& rules, const Tasks& tasks) {
  AppVersion version{app, rules.deployment.value_or(Deployment{}), {}, 0};
  for (const auto& [key, task] : tasks) {
    if (is_serving(*task)) version.tasks.push_back(key.task);
    if (preference_of(*task) == TaskPreference::serving) ++version.healthy;
  }
  return version;
}

/// Returns a task with the labels of most healthy instances. Ties go to the greater label set.
std::shared_ptr<const Task> label_source(const Tasks& tasks) {
  const bool any_healthy =
      std::ranges::any_of(tasks, [](const auto& entry) { return can_serve(*entry.second); });
  struct Votes {
    std::size_t count = 0;
    std::shared_ptr<const Task> first;
  };
  const auto less = [](const Labels* a, const Labels* b) { return a != b && *a < *b; };
  std::map<const Labels*, Votes, decltype(less)> votes{less};
  for (const auto& [key, task] : tasks) {
    if (any_healthy && !can_serve(*task)) continue;
    Votes& tally = votes[&labels_of(*task)];
    if (tally.count++ == 0) tally.first = task;
  }
  auto most = votes.begin();
  for (auto at = votes.begin(); at != votes.end(); ++at) {
    if (at->second.count >= most->second.count) most = at;
  }
  return most->second.first;
}

/// Ignores the ports that only one of the apps exposes.
bool has_same_routes(const AppRules& a, const AppRules& b, const PortMap& ports) {
  return std::ranges::all_of(ports, [&](const auto& indexes) {
    const PortRules& one = *find_port(a, indexes.first);
    const PortRules& other = *find_port(b, indexes.second);
    return one.hosts == other.hosts && one.paths == other.paths;
  });
}

}  // namespace

Apps::Apps(Scope scope) : scope_{std::move(scope)}, entry_scope_{scope_} {
  entry_scope_.domains.clear();
  routes_.set(domain_boundaries(scope_.domains));
}

Apps::Key Apps::app_key_of(const Task& task) {
  return {task.framework_id, task.app ? task.app->id : app_id_of(task)};
}

// Two frameworks may have an app of the same id.
std::string Apps::unique_name(const Key& key, const Task& task) const {
  if (!names_.contains(key.id)) return key.id;
  std::string name = key.id + '@' + task.framework_name;
  return names_.contains(name) || task.framework_name.empty() ||
                 task.framework_name == kDefaultFramework
             ? key.id + '@' + key.framework.str()
             : name;
}

/// Restores a task's labels if a publisher that predates the ingress omitted them. This is safe
/// because the labels of a Mesos task never change. A task that predates its app's labels gets an
/// empty set.
std::shared_ptr<const Task> Apps::with_known_labels(const Change<Task>& change) const {
  const auto& [before, task] = change;
  if (task == nullptr || task->edge_labels || !is_from_mesos(*task)) return task;
  Shared<Labels> labels;
  if (const auto app = apps_.find(app_key_of(*task)); app != apps_.end()) {
    const auto known = app->second.tasks.find(key_of(*task));
    if (known != app->second.tasks.end()) labels = known->second->edge_labels;
  }
  if (!labels && before && before->app && !has_edge_labels(before->app->labels) &&
      has_edge_labels(task->app->labels)) {
    labels = Shared{Labels{}};
  }
  if (!labels) return task;
  Task labeled = *task;
  labeled.edge_labels = std::move(labels);
  return std::make_shared<const Task>(std::move(labeled));
}

void Apps::remove_task(const Task& task, bool has_ended, std::set<Key>& touched) {
  const Key key = app_key_of(task);
  const auto app = apps_.find(key);
  if (app == apps_.end() || app->second.tasks.erase(key_of(task)) == 0) return;
  touched.insert(key);
  // A task that loses its labels or joins another app leaves no routes behind, nor does an entry.
  if (!has_ended || !is_from_mesos(task)) app->second.source = nullptr;
}

void Apps::apply(const ClusterDelta& delta, const AppLookup& find) {
  std::set<Key> touched;
  for (const Change<Task>& change : delta.tasks) {
    const std::shared_ptr<const Task> task = with_known_labels(change);
    if (change.before) remove_task(*change.before, task == nullptr, touched);
    if (task == nullptr) continue;
    if (!has_edge_labels(labels_of(*task)) && !(scope_.unlabeled && task->app)) continue;
    Key key = app_key_of(*task);
    App& app = apps_[key];
    if (app.name.empty()) {
      app.name = unique_name(key, *task);
      names_.emplace(app.name, key);
    }
    app.tasks.insert_or_assign(key_of(*task), task);
    app.source = task;  // provides the routes if the same delta also ends all tasks
    const ScheduledApp scheduled = find ? find(key.framework, key.id) : ScheduledApp{};
    app.suspended = scheduled.suspended;
    app.deleted = is_deleted(*task, scheduled);
    touched.insert(std::move(key));
  }
  std::set<std::string> stale;
  apply_vips(delta, stale);
  update_apps(touched, std::move(stale));
}

void Apps::set_policy_check(PolicyCheck check) {
  is_denied_ = std::move(check);
  std::set<std::string> names;
  for (const auto& entry : members_) names.insert(entry.first);
  update_apps({}, std::move(names));
}

void Apps::set_connect_failures(ConnectFailures failures) {
  if (failures == connect_failures_) return;
  connect_failures_ = std::move(failures);
  const auto is_outdated = [this](const Instance& one) {
    const auto failed = connect_failures_.find(one.endpoint);
    return one.failure !=
           (failed == connect_failures_.end() ? ConnectFailure::none : failed->second);
  };
  std::set<std::string> stale;
  for (const auto& [name, published] : published_) {
    for (const std::string& app : published.names) {
      for (auto at = ports_.lower_bound({app, 0}); at != ports_.end() && at->first.app == app;
           ++at) {
        if (std::ranges::any_of(at->second.instances, is_outdated)) stale.insert(name);
      }
    }
  }
  update_apps({}, std::move(stale));
}

std::set<Endpoint> Apps::unreachable_endpoints() const {
  std::set<Endpoint> endpoints;
  if (connect_failures_.empty()) return endpoints;
  for (const auto& [port, served] : ports_) {
    for (const Instance& one : served.instances) {
      const bool could_serve = one.preference != TaskPreference::never;
      if (could_serve && one.failure != ConnectFailure::none) endpoints.insert(one.endpoint);
    }
  }
  return endpoints;
}

void Apps::update_apps(const std::set<Key>& keys, std::set<std::string> stale) {
  for (const Key& key : keys) update_app(key, stale);
  for (const std::string& name : stale) refresh(name);
  if (std::exchange(sticky_ports_changed_, false)) assign_cookies();
}

/// Returns true if the app has changed.
bool Apps::review(App& app, const ScheduledApp& scheduled, bool marathon_known,
                  std::chrono::sys_seconds now) const {
  if (scheduled.definition != nullptr) {
    if (app.suspended == scheduled.suspended && *app.source->app == *scheduled.definition) {
      return false;
    }
    Task source = *app.source;
    source.app = Shared{*scheduled.definition};
    app.source = std::make_shared<const Task>(std::move(source));
    app.suspended = scheduled.suspended;
    app.empty_since.reset();
    return true;
  }
  const bool from_marathon = app.source->app || is_deleted(*app.source, scheduled);
  // A step of the clock to the past restarts the timeout.
  if (!from_marathon && (!app.empty_since || *app.empty_since > now)) {
    app.empty_since = now;
    return true;
  }
  const bool gone =
      from_marathon ? marathon_known : now - *app.empty_since >= scope_.empty_app_timeout;
  if (gone) app.source = nullptr;
  return gone;
}

void Apps::review_empty_apps(const AppLookup& find, bool marathon_known,
                             std::chrono::sys_seconds now) {
  has_initial_state_ = true;
  std::set<Key> changed;
  for (const Key& key : empty_apps_) {
    if (review(apps_.at(key), find(key.framework, key.id), marathon_known, now)) {
      changed.insert(key);
    }
  }
  // Marathon's report that it has resumed an app can arrive after the app's tasks.
  for (auto& [key, app] : apps_) {
    if (!app.suspended || app.tasks.empty() || find(key.framework, key.id).suspended) continue;
    app.suspended = false;
    changed.insert(key);
  }
  update_apps(changed, {});
}

std::optional<std::vector<EmptyApp>> Apps::consume_empty_apps() {
  if (!std::exchange(empty_apps_changed_, false)) return std::nullopt;
  std::vector<EmptyApp> out;
  for (const Key& key : empty_apps_) {
    const App& app = apps_.at(key);
    if (!app.rules.has_routes()) continue;
    out.push_back({key.framework, key.id, app.name, app.source, app.suspended, app.empty_since});
  }
  return out;
}

void Apps::restore(std::vector<EmptyApp> apps) {
  std::set<Key> restored;
  for (EmptyApp& saved : apps) {
    empty_apps_changed_ = true;  // also removes outdated entries from the file
    Key key{saved.framework, saved.id};
    if (apps_.contains(key) || !names_.emplace(saved.name, key).second) continue;
    App& app = apps_[key];
    app.name = std::move(saved.name);
    app.source = std::move(saved.source);
    app.suspended = saved.suspended;
    app.empty_since = saved.empty_since;
    restored.insert(std::move(key));
  }
  update_apps(restored, {});
}

void Apps::add_suspended_app(const FrameworkId& framework, const MarathonApp& definition) {
  const Key key{framework, definition.id};
  if (apps_.contains(key) || empty_apps_.size() >= kMaxEmptyApps ||
      !has_edge_labels(definition.labels)) {
    return;
  }
  Task source;
  source.app = Shared{definition};
  restore(
      {{framework, key.id, unique_name(key, source), std::make_shared<const Task>(source), true}});
}

void Apps::update_source(const Key& key, App& app) {
  if (empty_apps_.erase(key) > 0) empty_apps_changed_ = true;
  if (!app.tasks.empty()) {
    app.source = label_source(app.tasks);
    app.empty_since.reset();
    return;
  }
  if (app.source == nullptr) return;
  // An app that this node does not serve has nothing to keep. A restored app has no rules yet.
  const bool is_served = app.rules.name.empty() || app.rules.has_routes();
  if (!is_served || empty_apps_.size() >= kMaxEmptyApps ||
      (!app.source->app && scope_.empty_app_timeout == Duration::zero())) {
    app.source = nullptr;
    return;
  }
  empty_apps_.insert(key);
  empty_apps_changed_ = true;
}

void Apps::assign_cookies() {
  const std::set<AppPort> separate = ports_with_separate_cookie(sticky_ports_);
  for (const auto& [port, routes] : sticky_ports_) {
    constexpr std::size_t kSuffixDigits = 8;
    std::string suffix;
    if (separate.contains(port)) {
      suffix = '_' + digest(port.app + ':' + std::to_string(port.index)).substr(0, kSuffixDigits);
    }
    std::string& current = ports_.at(port).rules.dedicated.cookie_suffix;
    if (std::exchange(current, suffix) != suffix) changed_.insert(port);
  }
}

void Apps::apply_vips(const ClusterDelta& delta, std::set<std::string>& stale) {
  for (const auto& [before, after] : delta.vips) {
    const VipName& name = after ? after->name : before->name;
    vip_addresses_.erase(name);
    if (after && (after->v4 || after->v6))
      vip_addresses_.emplace(name, after->v4 ? *after->v4 : *after->v6);
    add_vip_users(name, stale);
  }
}

void Apps::add_vip_users(const VipName& vip, std::set<std::string>& stale) const {
  const auto users = vip_users_.find(vip);
  if (users != vip_users_.end()) stale.insert(users->second.begin(), users->second.end());
}

void Apps::update_app(const Key& key, std::set<std::string>& stale) {
  App& app = apps_.at(key);
  if (!app.rules.name.empty()) {
    members_[app.rules.name].erase(key);
    stale.insert(app.rules.name);
    canary_access_.remove(app.name, app.rules, stale);
  }
  update_source(key, app);
  if (app.source == nullptr) {
    index_protected_vips(key, app, stale);
    names_.erase(app.name);
    apps_.erase(key);
    return;
  }
  app.rules = app.versions.update(app.name, *app.source, app.tasks,
                                  is_from_mesos(key.framework) ? scope_ : entry_scope_);
  index_protected_vips(key, app, stale);
  canary_access_.add(app.name, app.rules, stale);
  members_[app.rules.name].insert(key);
  stale.insert(app.rules.name);
}

void Apps::index_protected_vips(const Key& key, App& app, std::set<std::string>& stale) {
  for (const VipTarget& vip : std::exchange(app.protected_vips, {})) {
    const auto owners = protected_vips_.find(vip);
    owners->second.erase(key);
    if (owners->second.empty()) protected_vips_.erase(owners);
    add_vip_users(vip.name, stale);
  }
  if (app.source == nullptr) return;
  for (const auto& [index, access] : access_rules_of(app.rules)) {
    const TaskPort* const port = app.versions.find_port(*app.source, index);
    if (port == nullptr) continue;
    for (const VipLabel& label : port->vips) {
      const auto* const name = std::get_if<VipName>(&label.host);
      if (name == nullptr || !protected_vips_[{*name, label.port}].emplace(key, access).second)
        continue;
      app.protected_vips.push_back({*name, label.port});
      add_vip_users(*name, stale);
    }
  }
}

void Apps::add_instances(const App& app, const PortRules& rules, const std::set<TaskId>& draining,
                         ServedPort& served) const {
  const auto omit = [&served](Omission why) { served.omission = std::max(served.omission, why); };
  for (const auto& [key, task] : app.tasks) {
    const TaskPort* const port = app.versions.find_port(*task, rules.index);
    const Endpoint* const at = port == nullptr ? nullptr : endpoint_of(*task, *port);
    if (port == nullptr && !task->ports.empty() && app.versions.is_other_version(*task)) {
      omit(Omission::other_version);
    } else if (at == nullptr) {
      omit(task->state < TaskState::running ? Omission::starting : Omission::no_port);
    } else if (rules.server_port && rules.server_port != at->port &&
               rules.server_port != port->container_port) {
      omit(Omission::no_port);  // a label must not open other ports of the task's host
    } else if (is_denied_ && is_denied_(*task, *port)) {
      omit(Omission::denied);
    } else {
      served.instances.push_back({key, *at, preference_of(*task), draining.contains(key.task)});
    }
  }
}

// Each VIP is one instance, which ranks as the best of the app's own tasks. Their hosts do not
// matter, because they serve no requests.
void Apps::add_vip_instances(const App& app, const PortRules& rules, ServedPort& served,
                             AppRules& out) const {
  TaskPreference best = TaskPreference::never;
  for (const auto& [key, task] : app.tasks) {
    best = std::min(best, can_serve(*task) ? TaskPreference::serving : preference_of(*task));
  }
  for (const VipTarget& vip : rules.vips) {
    const auto report = [&](const std::string& reason) {
      served.omission = std::max(served.omission, Omission::no_vip);
      out.problems.push_back({"HAPROXY_" + std::to_string(rules.index) + "_BACKEND_SERVER_OPTIONS",
                              "refers to the VIP " + vip.name.str() + ':' +
                                  std::to_string(vip.port.number()) + ", which " + reason});
    };
    const auto address = vip_addresses_.find(vip.name);
    const auto owners = protected_vips_.find(vip);
    const auto differs = [&rules](const auto& owner) {
      return owner.second != access_rules_of(rules);
    };
    if (address == vip_addresses_.end()) {
      report("does not exist; run `muster vips` to list the VIPs");
    } else if (owners != protected_vips_.end() && std::ranges::any_of(owners->second, differs)) {
      report(
          "belongs to an app with different access rules; use the same AUTH, "
          "BACKEND_NETWORK_ALLOWED_ACL, BIND_ADDR and empty templates");
    } else if (!app.tasks.empty()) {
      served.instances.push_back(
          {app.tasks.begin()->first, {address->second, vip.port}, best, false});
    }
  }
}

void Apps::disable_unprotected_canaries(AppRules& rules) const {
  rules.disable_ports_if([&](const PortRules& port) {
    const auto bypassed = canary_access_.find_bypassed_app(port);
    if (!bypassed) return false;
    rules.problems.push_back({"HAPROXY_" + std::to_string(port.index) + "_CANARY_PERCENT",
                              "would bypass the access rules of " + *bypassed +
                                  ": copy its AUTH, BACKEND_NETWORK_ALLOWED_ACL and empty "
                                  "templates; the port is not exposed",
                              port.hosts});
    return true;
  });
}

std::vector<AppVersion> Apps::versions_of(const Members& members) {
  std::vector<AppVersion> versions;
  versions.reserve(members.size());
  for (const App* app : members) {
    versions.push_back(version_of(app->name, app->rules, app->tasks));
    versions.back().is_retired = app->suspended || app->deleted;
  }
  return versions;
}

/// Collects the instances of the members that expose the port. `port_maps` has the matching ports
/// of each member.
ServedPort Apps::serve(const PortRules& port, const Members& members,
                       const std::vector<PortMap>& port_maps, AppRules& out) const {
  Members exposing;
  std::vector<const PortRules*> own_ports;
  for (std::size_t i = 0; i < members.size(); ++i) {
    if (!port_maps[i].contains(port.index)) continue;
    exposing.push_back(members[i]);
    own_ports.push_back(find_port(members[i]->rules, port_maps[i].at(port.index)));
  }
  const RolloutPlan rollout =
      exposing.size() == 1 ? RolloutPlan{} : plan_rollout(versions_of(exposing));
  const std::set<TaskId> draining{rollout.draining.begin(), rollout.draining.end()};
  ServedPort served{port, {}, {}};
  if (std::ranges::all_of(exposing, &App::suspended)) served.omission = Omission::suspended;
  for (std::size_t i = 0; i < exposing.size(); ++i) {
    const PortRules& own = *own_ports[i];
    if (own.vips.empty()) add_instances(*exposing[i], own, draining, served);
    add_vip_instances(*exposing[i], own, served, out);
  }
  if (served.omission == Omission::denied) {
    out.problems.push_back({std::string{kAllowLabel}, "does not allow the ingress on port index " +
                                                          std::to_string(port.index) + " of " +
                                                          out.name +
                                                          "; add @edge with the container port"});
  }
  for (Instance& instance : served.instances) {
    const auto failed = connect_failures_.find(instance.endpoint);
    if (failed != connect_failures_.end()) instance.failure = failed->second;
  }
  served.serving = serving_endpoints(served.instances);
  served.rules.availability = availability_of(served);
  return served;
}

// The oldest version's rules apply to all.
Apps::Merged Apps::merge(Members members, const std::string& name) const {
  // A version that has crashed keeps its role, but a suspended one was retired.
  const auto is_suspended = [](const App* app) { return app->suspended && app->tasks.empty(); };
  if (!std::ranges::all_of(members, is_suspended)) std::erase_if(members, is_suspended);
  const App* const leader =
      members.size() == 1 ? members.front() : members[plan_rollout(versions_of(members)).leader];
  Merged out{leader->rules, {}};
  out.rules.name = name;
  std::vector<PortMap> port_maps;
  for (const App* app : members) {
    PortMap& ports = port_maps.emplace_back();
    if (app == leader) {
      for (const PortRules& port : app->rules.ports) ports.emplace(port.index, port.index);
      continue;
    }
    ports = match_ports({leader->rules.ports, leader->versions.port_names()},
                        {app->rules.ports, app->versions.port_names()});
    if (!has_same_routes(leader->rules, app->rules, ports)) {
      out.rules.problems.push_back(
          {"HAPROXY_DEPLOYMENT_GROUP", "makes " + app->name + " use the hosts and paths of " +
                                           leader->name + " instead of its own"});
    }
    for (LabelProblem problem : app->rules.problems) {
      problem.what += " (in " + app->name + ')';
      out.rules.problems.push_back(std::move(problem));
    }
  }
  disable_unprotected_canaries(out.rules);
  for (PortRules& port : out.rules.ports) {
    ServedPort served = serve(port, members, port_maps, out.rules);
    port.availability = served.rules.availability;
    out.ports.emplace(AppPort{name, port.index}, std::move(served));
  }
  return out;
}

// Apps share a backend only if they all carry the deployment group label and have the same access
// rules and reserved domains. The other apps with this name are served separately, under a
// qualified name.
std::vector<Apps::Merged> Apps::merge_all(const std::string& name) const {
  std::vector<Merged> out;
  Members group;
  for (const Key& key : members_.at(name)) {
    const App& app = apps_.at(key);
    if (app.rules.deployment) {
      group.push_back(&app);
    } else if (!app.rules.ports.empty() || !app.rules.problems.empty()) {
      out.push_back(merge({&app}, name));
    }
  }
  if (group.empty()) return out;
  const bool name_in_use = !out.empty();
  const App& leader = *group[plan_rollout(versions_of(group)).leader];
  const auto rights_of = [this](const App& app) {
    return std::pair{access_rules_of(app.rules), reserved_groups_of(app.name, scope_.domains)};
  };
  std::map<decltype(rights_of(leader)), Members> by_rights;
  for (const App* app : group) by_rights[rights_of(*app)].push_back(app);
  for (const auto& [rights, members] : by_rights) {
    const bool leads = rights == rights_of(leader);
    const std::string qualifier = " (" + (leads ? "group" : members.front()->name) + ')';
    out.push_back(merge(members, leads && !name_in_use ? name : name + qualifier));
    if (leads && !name_in_use) continue;
    out.back().rules.problems.push_back(
        {"HAPROXY_DEPLOYMENT_GROUP",
         leads ? "matches the ID of an app without this label; that app is served separately"
               : "is shared with " + leader.name +
                     ", which has different access rules or reserved domains; the apps are "
                     "served separately"});
  }
  return out;
}

void Apps::refresh(const std::string& name) {
  Published now;
  for (Merged& merged : merge_all(name)) {
    now.names.insert(merged.rules.name);
    publish(std::move(merged));
  }
  for (const Key& key : members_.at(name)) {
    for (const PortRules& port : apps_.at(key).rules.ports) {
      for (const VipTarget& vip : port.vips) now.vips.insert(vip.name);
    }
  }
  const Published before = std::exchange(published_[name], now);
  for (const std::string& old_name : before.names) {
    if (!now.names.contains(old_name)) publish({{old_name, {}, {}, {}}, {}});
  }
  for (const VipName& vip : before.vips) {
    vip_users_[vip].erase(name);
    if (vip_users_[vip].empty()) vip_users_.erase(vip);
  }
  for (const VipName& vip : now.vips) vip_users_[vip].insert(name);
  if (!members_.at(name).empty()) return;
  members_.erase(name);
  published_.erase(name);
}

void Apps::publish(Merged now) {
  const std::string name = now.rules.name;
  for (auto at = ports_.lower_bound({name, 0}); at != ports_.end() && at->first.app == name;) {
    const bool stays = now.ports.contains(at->first);
    if (!stays) changed_.insert(at->first);
    if (!stays && sticky_ports_.erase(at->first) > 0) sticky_ports_changed_ = true;
    at = stays ? std::next(at) : ports_.erase(at);
  }
  for (auto& [port, served] : now.ports) put(port, std::move(served));
  if (now.rules.problems.empty()) {
    problems_.erase(name);
  } else {
    problems_[name] = std::move(now.rules.problems);
  }
  routes_.set(now.rules);
}

void Apps::put(const AppPort& port, ServedPort served) {
  const auto [at, fresh] = ports_.try_emplace(port);
  PortRules& rules = served.rules;
  const bool was_out_of_service = fresh ? has_initial_state_ : at->second.is_out_of_service;
  served.is_out_of_service = rules.availability != Availability::usable &&
                             (was_out_of_service || served.omission == Omission::suspended);
  if (rules.sticky && !rules.hosts.empty()) {
    const StickyRoutes routes{rules.hosts, !rules.paths.empty(), rules.canary_percent.has_value()};
    if (std::exchange(sticky_ports_[port], routes) != routes) sticky_ports_changed_ = true;
    rules.dedicated.cookie_suffix = at->second.rules.dedicated.cookie_suffix;
  } else if (sticky_ports_.erase(port) > 0) {
    sticky_ports_changed_ = true;
  }
  if (!fresh && at->second == served) return;
  at->second = std::move(served);
  changed_.insert(port);
}

}  // namespace muster::edge
