#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "base/cluster_delta.hpp"
#include "daemon/apps/app_fact.hpp"

namespace muster::lb {
class Balancer;
}

namespace muster::daemon {

class MesosModule;

/// Finds the apps with a label that this node ignores. The cost of list() is proportional to the
/// apps with such a label or with a literal VIP address.
class LabelFaults {
 public:
  /// `edge_groups` is empty unless this is an edge node.
  LabelFaults(const MesosModule& mesos, std::set<std::string> edge_groups)
      : mesos_{mesos}, edge_groups_{std::move(edge_groups)} {}

  void apply(const ClusterDelta& delta);
  /// Returns the most serious error that the Mesos parser has found in the task's labels.
  api::Diagnosis parser_error(const Task& task) const;
  /// With a balancer, also returns the VIP addresses that it rejects.
  AppFactList list(const lb::Balancer* balancer) const;

 private:
  struct Suspect {
    std::shared_ptr<const Task> task;
    api::Diagnosis status;
  };

  const MesosModule& mesos_;
  std::set<std::string> edge_groups_;
  std::map<std::string, std::map<TaskKey, Suspect>> suspects_;  // by app ID
};

}  // namespace muster::daemon
