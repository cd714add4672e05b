#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>

#include "base/cluster_delta.hpp"

namespace muster::daemon {

/// How the cluster's tasks use policy labels.
struct PolicyLabelUse {
  bool has_labels = false;
  std::set<std::string> task_label_networks = {};  // see task_label_networks()
  /// False until Mesos has confirmed the state. Labels that seem absent may then still exist.
  bool is_complete = false;
  friend bool operator==(const PolicyLabelUse&, const PolicyLabelUse&) = default;
};

/// Counts the tasks that have policy labels, whether or not policy is on.
class PolicyLabelCounter {
 public:
  void apply(const Change<Task>& change);
  PolicyLabelUse use(bool is_complete) const;

 private:
  void count(const Task& task, std::int64_t step);

  std::int64_t labeled_tasks_ = 0;
  std::map<std::string, std::int64_t> tasks_by_network_;
};

}  // namespace muster::daemon
