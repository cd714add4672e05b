#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>

#include "base/cluster_delta.hpp"
#include "daemon/apps/app_fact.hpp"
#include "daemon/config.hpp"
#include "lb/io/balancer.hpp"
#include "mesos/core/label_errors.hpp"

namespace muster::daemon {

class AppTracker;
class MesosModule;

/// Returns the groups of all HAPROXY_GROUP and HAPROXY_{n}_GROUP labels.
std::set<std::string> edge_groups_of(const TaskList& tasks);

/// Explains why the Mesos parser has ignored a label.
AppFinding diagnose_label(const mesos::LabelErrors::Error& error);
AppFinding diagnose_rejected_vip(const std::string& vip, const std::string& why);
/// Checks the tasks' HAPROXY_GROUP against the groups that the edge nodes serve.
AppFinding diagnose_edge_group(const TaskList& tasks, const std::set<std::string>& served);

/// Returns the apps whose VIPs masquerade in spite of the option `direct_return`. The publisher
/// reports the causes that all nodes see. Another node reports only that it lacks the key.
AppFactList find_masquerading_apps(const lb::Balancer& balancer, const AppTracker& tracker,
                                   const std::string& node, bool is_publisher);

/// Finds the apps with a label that this node ignores. The cost of list() is proportional to the
/// number of these apps.
class LabelFaults {
 public:
  LabelFaults(const MesosModule& mesos, const Config& config);

  void apply(const ClusterDelta& delta);
  /// Returns the most serious error that the Mesos parser has found in the task's labels.
  AppFinding parser_error(const Task& task) const;
  /// With a balancer, also returns the VIP addresses that it rejects.
  AppFactList list(const lb::Balancer* balancer, const AppTracker& tracker) const;

 private:
  struct Suspect {
    std::shared_ptr<const Task> task;
    AppFinding finding;
  };

  void update_faulty(const std::string& id);

  const MesosModule& mesos_;
  std::set<std::string> edge_groups_;                           // empty unless this is an edge node
  std::map<std::string, std::map<TaskKey, Suspect>> suspects_;  // by app ID
  /// The suspects with a finding. The others only have a literal VIP address.
  std::set<std::string> faulty_;
};

}  // namespace muster::daemon
