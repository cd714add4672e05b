#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "base/cluster_delta.hpp"
#include "daemon/queries/task_index.hpp"
#include "daemon/static_vips/resolved_entries.hpp"
#include "lb/io/balancer.hpp"

namespace muster::daemon {

/// Follows the VIPs that `[[vip]]` entries share with Mesos tasks: the address families of those
/// tasks, and whether the entries get their shares. Its cost is proportional to the changes.
class JoinedVips {
 public:
  /// Sets the entries of this node.
  void set_own_entries(const std::vector<ExternalVip>& entries, const TaskIndex& tasks);
  /// Returns true if families_of() may have changed for an entry of this node.
  bool record(const ClusterDelta& delta);

  /// `vip` must belong to an entry of this node.
  VipFamilies families_of(const VipLabel& vip, const cluster::Table& view) const;
  /// Reports each entry of any node that has a share but no usable backend, and each one among
  /// `declared` that is not in effect. `balancer` may be null.
  void add_problems(const std::vector<ExternalVip>& declared, const lb::Balancer* balancer,
                    std::vector<std::string>& problems) const;

 private:
  struct MesosTasks {
    std::map<Family, std::set<TaskKey>> by_family;
    std::set<TaskKey> canaries;  // with a percentage above 0
  };
  struct EntryBackends {
    std::int64_t total = 0;
    std::int64_t last_resorts = 0;
    bool has_share = false;
  };

  bool index_mesos_task(const Task& task, bool is_present);
  void count_entry_backend(const Task& task, int change);

  // The keys have no policy.
  std::map<VipLabel, MesosTasks> mesos_tasks_;  // for this node's entries
  std::map<VipLabel, EntryBackends> served_;
  std::set<VipLabel> without_records_;  // with a share, but only last resorts
};

}  // namespace muster::daemon
