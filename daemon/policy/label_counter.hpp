#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>

#include "base/cluster_delta.hpp"
#include "network/core/policy.hpp"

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
  /// An unknown label counts only if its task joins one of the networks of `node`.
  PolicyLabelUse use(const network::NodeFile& node, bool is_complete) const;

 private:
  void count(const Task& task, std::int64_t step);

  std::int64_t labeled_tasks_ = 0;
  std::map<std::string, std::int64_t> tasks_by_network_;
  // The tasks that have only unknown labels. They are not among `labeled_tasks_`.
  std::map<std::string, std::int64_t> suspects_by_network_;
  std::map<IpAddress, std::int64_t> suspects_by_address_;
};

}  // namespace muster::daemon
