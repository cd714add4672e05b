#include "edge/core/task_versions.hpp"

#include <algorithm>
#include <utility>

#include "edge/core/empty_apps.hpp"
#include "edge/core/stray_rules.hpp"

namespace muster::edge {
namespace {

/// Ignores the labels that muster derives from a Marathon definition, which tasks do not have.
bool has_same_labels(const Labels& a, const Labels& b) {
  const auto includes = [](const Labels& all, const Labels& some) {
    return std::ranges::all_of(some, [&all](const auto& label) {
      const auto& [name, value] = label;
      const auto found = all.find(name);
      return (found != all.end() && found->second == value) || !is_edge_label(name) ||
             name.ends_with("_MODE") || name.ends_with("_SCALED_AT");
    });
  };
  return &a == &b || (includes(a, b) && includes(b, a));
}

std::vector<std::string> names_of(const std::vector<const TaskPort*>& ports) {
  std::vector<std::string> names;
  names.reserve(ports.size());
  for (const TaskPort* port : ports) names.push_back(port->name);
  return names;
}

/// Returns the ports that the task's own labels expose.
std::vector<PortRules> exposed_ports(const std::string& app, const Task& task, const Scope& scope) {
  Labels labels = *task.edge_labels;
  if (!has_edge_labels(labels) && !scope.unlabeled) return {};
  // AUTH is invalid without HTTP mode, which that version's health check may have implied.
  for (std::size_t i = 0; i < task.ports.size(); ++i) {
    labels.try_emplace("HAPROXY_" + std::to_string(i) + "_MODE", "http");
  }
  return read_rules(app, labels, {}, task.ports, scope).ports;
}

/// Returns the names of a port's labels, except for MODE, which muster may have derived.
std::vector<std::string> label_names_of(const Labels& labels, std::size_t index) {
  const std::string prefix = "HAPROXY_" + std::to_string(index) + '_';
  std::vector<std::string> names;
  for (auto at = labels.lower_bound(prefix); at != labels.end() && at->first.starts_with(prefix);
       ++at) {
    if (at->first != prefix + "MODE") names.push_back(at->first);
  }
  return names;
}

/// Marathon assigns service ports by position, so only the label names tell swapped ports apart.
std::set<std::size_t> stable_indexes(const Labels& old_labels, const std::vector<Port>& old_ports,
                                     const Labels& labels, const std::vector<Port>& ports) {
  std::set<std::size_t> indexes;
  if (old_ports.size() > ports.size()) return indexes;  // a later port may have moved up
  for (std::size_t i = 0; i < old_ports.size(); ++i) {
    if (old_ports[i] == ports[i] && label_names_of(old_labels, i) == label_names_of(labels, i))
      indexes.insert(i);
  }
  return indexes;
}

}  // namespace

bool has_edge_labels(const Labels& labels) {
  return std::ranges::any_of(labels, [](const auto& label) { return is_edge_label(label.first); });
}

AppRules TaskVersions::update(const std::string& app, const Task& source, const Tasks& tasks,
                              const Scope& scope) {
  const Labels& labels = labels_of(source);
  const std::size_t declared = source.app->service_ports.size();
  // A publisher that predates the ingress omits the labels of all tasks.
  const bool has_task_labels = std::ranges::any_of(
      tasks, [](const auto& entry) { return static_cast<bool>(entry.second->edge_labels); });
  const auto is_current = [&](const Task& task) {
    return (!(has_task_labels || task.edge_labels) || has_same_labels(*task.edge_labels, labels)) &&
           (declared == 0 || indexed_ports(task.ports, declared).size() == declared);
  };
  const Task* current = is_current(source) ? &source : nullptr;
  std::vector<const Task*> others;
  for (const auto& [key, task] : tasks) {
    if (!is_current(*task)) {
      others.push_back(task.get());
    } else if (current == nullptr) {
      current = task.get();
    }
  }
  // Marathon reports only the number of ports, so their names and protocols come from a task.
  const std::vector<TaskPort> none;
  const std::vector<TaskPort>& ports = current != nullptr ? current->ports
                                       : declared == 0    ? source.ports
                                                          : none;
  const auto indexed = indexed_ports(ports, declared);
  const bool knows_port_count = current != nullptr || declared > 0;
  AppRules rules =
      knows_port_count
          ? read_rules(app, labels, source.app->service_ports, ports, scope)
          : read_rules(app, without_rules_of_new_ports(labels, *source.edge_labels, indexed.size()),
                       {}, ports, scope);
  port_names_ = current != nullptr ? names_of(indexed) : std::vector<std::string>{};
  port_names_.resize(std::max(indexed.size(), declared));
  service_ports_[declared] = source.app->service_ports;
  auto known_ports = std::exchange(ports_by_labels_, {});
  if (current != nullptr) ports_by_labels_[current->edge_labels] = source.app->service_ports;

  other_versions_.clear();
  std::map<std::pair<Shared<Labels>, std::vector<std::string>>, PortMap> versions;
  for (const Task* task : others) {
    const auto [version, is_new] =
        versions.try_emplace({task->edge_labels, names_of(indexed_ports(task->ports))});
    if (is_new) {
      const std::vector<std::string>& names = version->first.second;
      std::vector<Port>& old_ports = known_ports[task->edge_labels];
      if (old_ports.empty()) old_ports = service_ports_[names.size()];  // as after a restart
      ports_by_labels_.try_emplace(task->edge_labels, old_ports);
      version->second = match_ports(
          {rules.ports, port_names_},
          {exposed_ports(app, *task, scope), names,
           names.size() == declared ? std::vector<Port>{} : service_ports_[names.size()],
           stable_indexes(*task->edge_labels, old_ports, labels, source.app->service_ports)});
    }
    other_versions_.emplace(key_of(*task), version->second);
  }
  return rules;
}

const TaskPort* TaskVersions::find_port(const Task& task, std::size_t index) const {
  const auto other = other_versions_.find(key_of(task));
  if (other == other_versions_.end()) {
    const auto ports = indexed_ports(task.ports, task.app->service_ports.size());
    return index < ports.size() ? ports[index] : nullptr;
  }
  const auto own = other->second.find(index);
  return own == other->second.end() ? nullptr : indexed_ports(task.ports).at(own->second);
}

}  // namespace muster::edge
