#include "edge/core/apps.hpp"

#include <algorithm>
#include <utility>

#include "edge/core/app_id.hpp"

namespace muster::edge {
namespace {

constexpr std::string_view kDefaultFramework =
    "marathon";  // its app names never get the framework name as a suffix

const Labels& labels_of(const Task& task) {
  return task.app ? task.app->labels : *task.edge_labels;
}

/// A task's labels may also contain its network policy group.
bool has_edge_labels(const Labels& labels) {
  return std::ranges::any_of(labels, [](const auto& label) { return is_edge_label(label.first); });
}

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

std::set<Endpoint> serving_endpoints(const std::vector<Instance>& instances) {
  std::set<Endpoint> up;
  std::set<Endpoint> any;
  for (const Instance& one : instances) {
    if (!one.healthy || one.draining) continue;
    any.insert(one.endpoint);
    if (!one.host_down) up.insert(one.endpoint);
  }
  return up.empty() ? any : up;
}

using Tasks = std::map<TaskKey, std::shared_ptr<const Task>>;

const PortRules* find_port(const AppRules& rules, std::size_t index) {
  const auto found = std::ranges::find(rules.ports, index, &PortRules::index);
  return found == rules.ports.end() ? nullptr : &*found;
}

AppVersion version_of(const std::string& app, const AppRules& rules, const Tasks& tasks) {
  AppVersion version{app, rules.deployment.value_or(Deployment{}), {}, 0};
  for (const auto& [key, task] : tasks) {
    if (is_serving(*task)) version.tasks.push_back(key.task);
    if (can_serve(*task) && !task->host_down) ++version.healthy;
  }
  return version;
}

void add_instances(const Tasks& tasks, const std::set<TaskId>& draining, ServedPort& served) {
  for (const auto& [key, task] : tasks) {
    const auto ports = indexed_ports(task->ports, task->app->service_ports.size());
    if (served.rules.index >= ports.size()) continue;
    const Endpoint* const at = endpoint_of(*task, *ports[served.rules.index]);
    if (at == nullptr) continue;
    served.instances.push_back(
        {key, *at, can_serve(*task), task->host_down, draining.contains(key.task)});
  }
}

}  // namespace

Apps::Key Apps::app_key_of(const Task& task) {
  return {task.framework_id, app_id_of(task)};
}

// Two frameworks may have an app of the same id.
std::string Apps::unique_name(const Key& key, const Task& task) const {
  if (!names_.contains(key.id)) return key.id;
  std::string name = key.id + '@' + task.framework_name;
  return names_.contains(name) || task.framework_name == kDefaultFramework
             ? key.id + '@' + key.framework.str()
             : name;
}

/// Restores a task's labels if a publisher that predates the ingress omitted them. This is safe
/// because task labels never change.
std::shared_ptr<const Task> Apps::with_known_labels(std::shared_ptr<const Task> task) const {
  if (task == nullptr || task->app || task->edge_labels) return task;
  const auto app = apps_.find(app_key_of(*task));
  if (app == apps_.end()) return task;
  const auto known = app->second.tasks.find(key_of(*task));
  if (known == app->second.tasks.end() || !known->second->edge_labels) return task;
  Task labeled = *task;
  labeled.edge_labels = known->second->edge_labels;
  return std::make_shared<const Task>(std::move(labeled));
}

void Apps::remove_task(const Task& task, std::set<Key>& touched) {
  const Key key = app_key_of(task);
  const auto app = apps_.find(key);
  if (app != apps_.end() && app->second.tasks.erase(key_of(task)) > 0) touched.insert(key);
}

void Apps::apply(const ClusterDelta& delta) {
  std::set<Key> touched;
  for (const Change<Task>& change : delta.tasks) {
    const std::shared_ptr<const Task> task = with_known_labels(change.after);
    if (change.before) remove_task(*change.before, touched);
    if (task == nullptr) continue;
    if (!has_edge_labels(labels_of(*task)) && !(scope_.unlabeled && task->app)) continue;
    Key key = app_key_of(*task);
    App& app = apps_[key];
    if (app.name.empty()) {
      app.name = unique_name(key, *task);
      names_.emplace(app.name, key);
    }
    app.tasks.insert_or_assign(key_of(*task), task);
    touched.insert(std::move(key));
  }
  std::set<std::string> stale;
  apply_vips(delta, stale);
  for (const Key& key : touched) update_app(key, stale);
  for (const std::string& name : stale) refresh(name);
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
  if (app.tasks.empty()) {
    index_protected_vips(key, app, nullptr, stale);
    names_.erase(app.name);
    apps_.erase(key);
    return;
  }
  index_protected_vips(key, app, &parse_labels(app), stale);
  canary_access_.add(app.name, app.rules, stale);
  members_[app.rules.name].insert(key);
  stale.insert(app.rules.name);
}

void Apps::index_protected_vips(const Key& key, App& app, const Task* task,
                                std::set<std::string>& stale) {
  for (const VipTarget& vip : std::exchange(app.protected_vips, {})) {
    const auto owners = protected_vips_.find(vip);
    owners->second.erase(key);
    if (owners->second.empty()) protected_vips_.erase(owners);
    add_vip_users(vip.name, stale);
  }
  if (task == nullptr) return;
  for (const auto& [index, access] : access_rules_of(app.rules)) {
    const auto ports = indexed_ports(task->ports, task->app->service_ports.size());
    if (index >= ports.size()) continue;
    for (const VipLabel& label : ports[index]->vips) {
      const auto* const name = std::get_if<VipName>(&label.host);
      if (name == nullptr || !protected_vips_[{*name, label.port}].emplace(key, access).second)
        continue;
      app.protected_vips.push_back({*name, label.port});
      add_vip_users(*name, stale);
    }
  }
}

// Uses the labels of the majority of healthy instances. Ties go to the greater label set.
const Task& Apps::parse_labels(App& app) const {
  const bool any_healthy =
      std::ranges::any_of(app.tasks, [](const auto& entry) { return can_serve(*entry.second); });
  struct Votes {
    std::size_t count = 0;
    const Task* first = nullptr;
  };
  const auto less = [](const Labels* a, const Labels* b) { return a != b && *a < *b; };
  std::map<const Labels*, Votes, decltype(less)> votes{less};
  for (const auto& [key, task] : app.tasks) {
    if (any_healthy && !can_serve(*task)) continue;
    Votes& tally = votes[&labels_of(*task)];
    if (tally.count++ == 0) tally.first = task.get();
  }
  auto most = votes.begin();
  for (auto at = votes.begin(); at != votes.end(); ++at) {
    if (at->second.count >= most->second.count) most = at;
  }
  const Task& task = *most->second.first;
  app.rules = read_rules(app.name, *most->first, task.app->service_ports, task.ports, scope_);
  return task;
}

// Each VIP is one instance, which is healthy while any of the app's own tasks is.
void Apps::add_vip_instances(const App& app, const PortRules& rules, ServedPort& served,
                             AppRules& out) const {
  const bool healthy =
      std::ranges::any_of(app.tasks, [](const auto& entry) { return can_serve(*entry.second); });
  for (const VipTarget& vip : rules.vips) {
    const auto report = [&](const std::string& reason) {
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
    } else {
      served.instances.push_back(
          {app.tasks.begin()->first, {address->second, vip.port}, healthy, false, false});
    }
  }
}

void Apps::disable_unprotected_canaries(AppRules& rules) const {
  std::erase_if(rules.ports, [&](const PortRules& port) {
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
  for (const App* app : members) versions.push_back(version_of(app->name, app->rules, app->tasks));
  return versions;
}

// The oldest version's rules apply to all. Each port gets only the members that expose it.
Apps::Merged Apps::merge(const Members& members, const std::string& name) const {
  const App* const leader =
      members.size() == 1 ? members.front() : members[plan_rollout(versions_of(members)).leader];
  Merged out{leader->rules, {}};
  out.rules.name = name;
  for (const App* app : members) {
    if (app == leader) continue;
    for (LabelProblem problem : app->rules.problems) {
      problem.what += " (in " + app->name + ')';
      out.rules.problems.push_back(std::move(problem));
    }
  }
  disable_unprotected_canaries(out.rules);
  for (const PortRules& port : out.rules.ports) {
    Members exposing = members;
    std::erase_if(exposing,
                  [&port](const App* app) { return find_port(app->rules, port.index) == nullptr; });
    const RolloutPlan rollout =
        exposing.size() == 1 ? RolloutPlan{} : plan_rollout(versions_of(exposing));
    const std::set<TaskId> draining{rollout.draining.begin(), rollout.draining.end()};
    ServedPort served{port, {}, {}};
    for (const App* app : exposing) {
      const PortRules& own = *find_port(app->rules, port.index);
      if (own.vips.empty()) add_instances(app->tasks, draining, served);
      add_vip_instances(*app, own, served, out.rules);
    }
    served.serving = serving_endpoints(served.instances);
    out.ports.emplace(AppPort{name, port.index}, std::move(served));
  }
  return out;
}

// Apps share a backend only if they all carry the deployment group label and have the same access
// rules. The other apps with this name are served separately, under a qualified name.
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
  std::map<std::map<std::size_t, AccessRules>, Members> by_access;
  for (const App* app : group) by_access[access_rules_of(app->rules)].push_back(app);
  for (const auto& [access, members] : by_access) {
    const bool leads = access == access_rules_of(leader.rules);
    const std::string qualifier = " (" + (leads ? "group" : members.front()->name) + ')';
    out.push_back(merge(members, leads && !name_in_use ? name : name + qualifier));
    if (leads && !name_in_use) continue;
    out.back().rules.problems.push_back(
        {"HAPROXY_DEPLOYMENT_GROUP",
         leads ? "matches the ID of an app without this label; that app is served separately"
               : "is shared with " + leader.name +
                     ", which has different access rules; the apps are served separately"});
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
    at = stays ? std::next(at) : ports_.erase(at);
  }
  std::erase_if(now.rules.ports, [&](const PortRules& port) {
    return now.ports.at({name, port.index}).serving.empty();
  });
  for (auto& [port, served] : now.ports) put(port, std::move(served));
  if (now.rules.problems.empty()) {
    problems_.erase(name);
  } else {
    problems_[name] = std::move(now.rules.problems);
  }
  if (now.rules.ports.empty()) {
    routes_.erase(name);
  } else {
    routes_.set(now.rules);
  }
}

void Apps::put(const AppPort& port, ServedPort served) {
  const auto [at, fresh] = ports_.try_emplace(port);
  if (!fresh && at->second == served) return;
  at->second = std::move(served);
  changed_.insert(port);
}

}  // namespace muster::edge
