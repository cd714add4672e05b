#pragma once

// During a deployment, an app has tasks of several versions. One version's labels define the
// routes, and the tasks of the others serve them on the corresponding ports.

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/task.hpp"
#include "edge/core/port_matching.hpp"
#include "edge/core/rules.hpp"

namespace muster::edge {

using Tasks = std::map<TaskKey, std::shared_ptr<const Task>>;

/// Returns false if the labels contain only a network policy group, or nothing.
bool has_edge_labels(const Labels&);

/// An app's rules, and the ports at which its tasks serve them.
class TaskVersions {
 public:
  /// Matches the tasks' ports. `source` provides the labels that apply. Returns their parsed form.
  AppRules update(const std::string& app, const Task& source, const Tasks&, const Scope&);

  /// Returns the task's port for a port index of the rules, or null if it has none.
  const TaskPort* find_port(const Task&, std::size_t index) const;
  /// Returns true if the task has other labels or ports than the rules.
  bool is_other_version(const Task& task) const { return other_versions_.contains(key_of(task)); }
  /// See VersionPorts::names.
  const std::vector<std::string>& port_names() const noexcept { return port_names_; }

 private:
  std::vector<std::string> port_names_;
  std::map<TaskKey, PortMap> other_versions_;
  /// Tasks do not report their service ports, so these are from the last definition that had each
  /// number of ports.
  std::map<std::size_t, std::vector<Port>> service_ports_;
  /// The service ports that each set of task labels had while it was current.
  std::map<Shared<Labels>, std::vector<Port>> ports_by_labels_;
};

}  // namespace muster::edge
