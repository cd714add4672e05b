#include "edge/core/apps.hpp"

#include <algorithm>
#include <utility>

namespace muster::edge {
namespace {

constexpr std::string_view kInstanceMarker = ".instance-";
constexpr std::size_t kUuidLength = 36;
constexpr std::string_view kDefaultFramework =
    "marathon";  // its app names never get the framework name as a suffix

const Labels& labels_of(const Task& task) {
  return task.app ? task.app->labels : *task.edge_labels;
}

bool can_serve(const Task& task) {
  return backend_weight(task).value_or(0) > 0;
}

/// Returns the container name of a pod's task, or an empty string. Pod task IDs have the form
/// `shop_pod.instance-<uuid>.web`, and app task IDs `shop_web.instance-<uuid>._app.1`.
std::string_view container_of(const TaskId& task) {
  const std::string_view id = task.str();
  const std::size_t mark = id.rfind(kInstanceMarker);
  if (mark == std::string_view::npos) return {};
  const std::size_t end = mark + kInstanceMarker.size() + kUuidLength;
  if (id.size() <= end + 1 || id[end] != '.') return {};
  const std::string_view rest = id.substr(end + 1, id.find('.', end + 1) - end - 1);
  return rest.starts_with('_') ? std::string_view{} : rest;
}

std::string id_of(const Task& task) {
  if (task.app) return task.app->id;
  std::string id{task_prefix(task.id)};
  if (id.empty()) return '/' + task.name;
  std::ranges::replace(id, '_', '/');  // Marathon app IDs contain no underscores
  if (const std::string_view container = container_of(task.id); !container.empty()) {
    id.append("/").append(container);
  }
  return '/' + id;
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
    if (!one.fit || one.rests) continue;
    any.insert(one.at);
    if (!one.down) up.insert(one.at);
  }
  return up.empty() ? any : up;
}

using Tasks = std::map<TaskKey, std::shared_ptr<const Task>>;

Version version_of(const std::string& app, const AppRules& rules, const Tasks& tasks) {
  Version version{app, rules.deployment.value_or(Deployment{}), {}, 0};
  for (const auto& [key, task] : tasks) {
    if (is_serving(*task)) version.tasks.push_back(key.task);
    if (can_serve(*task) && !task->host_down) ++version.fit;
  }
  return version;
}

void add_instances(const Tasks& tasks, const std::set<TaskId>& resting, ServedPort& served) {
  for (const auto& [key, task] : tasks) {
    const auto ports = count_ports(task->ports);
    if (served.rules.index >= ports.size()) continue;
    const Endpoint* const at = endpoint_of(*task, *ports[served.rules.index]);
    if (at == nullptr) continue;
    served.instances.push_back(
        {key, *at, can_serve(*task), task->host_down, resting.contains(key.task)});
  }
}

}  // namespace

Apps::Key Apps::app_key_of(const Task& task) {
  return {task.framework_id, id_of(task)};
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
    if (task == nullptr || labels_of(*task).empty()) continue;
    Key key = app_key_of(*task);
    App& app = apps_[key];
    if (app.name.empty()) {
      app.name = unique_name(key, *task);
      names_.emplace(app.name, key);
    }
    app.tasks.insert_or_assign(key_of(*task), task);
    touched.insert(std::move(key));
  }
  std::set<std::string> names;
  for (const Key& key : touched) {
    const auto app = apps_.find(key);
    const std::string before = app->second.rules.name;
    if (!before.empty()) names.insert(before);
    if (app->second.tasks.empty()) {
      members_[before].erase(key);
      names_.erase(app->second.name);
      apps_.erase(app);
      continue;
    }
    read(app->second);
    const std::string& now = app->second.rules.name;
    if (now != before && !before.empty()) members_[before].erase(key);
    members_[now].insert(key);
    names.insert(now);
  }
  for (const std::string& name : names) refresh(name);
}

// Uses the labels of the majority of healthy instances. Ties go to the greater label set.
void Apps::read(App& app) const {
  const bool some =
      std::ranges::any_of(app.tasks, [](const auto& entry) { return can_serve(*entry.second); });
  struct Votes {
    std::size_t count = 0;
    const Task* first = nullptr;
  };
  const auto less = [](const Labels* a, const Labels* b) { return a != b && *a < *b; };
  std::map<const Labels*, Votes, decltype(less)> votes{less};
  for (const auto& [key, task] : app.tasks) {
    if (some && !can_serve(*task)) continue;
    Votes& tally = votes[&labels_of(*task)];
    if (tally.count++ == 0) tally.first = task.get();
  }
  auto most = votes.begin();
  for (auto at = votes.begin(); at != votes.end(); ++at) {
    if (at->second.count >= most->second.count) most = at;
  }
  const Task& task = *most->second.first;
  app.rules = read_rules(app.name, *most->first, task.app->service_ports, task.ports, scope_);
}

// Apps with the same name are versions of one app, and the oldest version's rules apply to all.
Apps::Merged Apps::merge(const std::set<Key>& keys) const {
  if (keys.empty()) return {};
  std::vector<Version> versions;
  std::vector<const Tasks*> tasks;
  std::vector<const AppRules*> rules;
  for (const Key& key : keys) {
    const App& app = apps_.at(key);
    versions.push_back(version_of(app.name, app.rules, app.tasks));
    tasks.push_back(&app.tasks);
    rules.push_back(&app.rules);
  }
  const Sharing sharing = versions.size() == 1 ? Sharing{} : share(versions);
  const std::set<TaskId> resting{sharing.resting.begin(), sharing.resting.end()};
  Merged out{*rules[sharing.leader], {}};
  for (const PortRules& port : out.rules.ports) {
    ServedPort served{port, {}, {}};
    for (const Tasks* some : tasks) add_instances(*some, resting, served);
    served.serving = serving_endpoints(served.instances);
    out.ports.emplace(AppPort{out.rules.name, port.index}, std::move(served));
  }
  return out;
}

void Apps::refresh(const std::string& name) {
  const auto keys = members_.find(name);
  Merged now = merge(keys->second);
  if (keys->second.empty()) members_.erase(keys);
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
