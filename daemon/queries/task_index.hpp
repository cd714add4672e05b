#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/app_name.hpp"
#include "cluster/core/table.hpp"

namespace muster::daemon {

using StoredTasks = std::vector<cluster::StoredTask::Ptr>;

/// Narrows a search for an app or a VIP to a range of task IDs.
///
/// The IDs of an app's tasks usually share a prefix, so they are adjacent in the view. The index
/// therefore needs only one entry per name and framework. Results are sorted by key, and may
/// include other tasks, which the caller must filter out.
class TaskIndex {
 public:
  explicit TaskIndex(const cluster::Table& view) : view_{view} {}

  /// Must receive every delta of the view.
  void apply(const ClusterDelta& delta);

  StoredTasks app_candidates(const AppName& name) const;
  /// `host` is a VipQuery::host. An empty one selects all tasks.
  StoredTasks vip_candidates(std::string_view host) const;
  /// Returns exactly the tasks with this ID, at most one per framework.
  StoredTasks with_id(const std::string& id) const;
  /// Returns exactly the tasks on the agents with this ID or address. It visits every task, but
  /// decodes none.
  StoredTasks on_agent(const std::string& id_or_address) const;
  /// Returns true if any task has a UDP VIP.
  bool has_udp_backend() const noexcept { return udp_backends_ > 0; }

 private:
  /// Includes both ends. It never shrinks, and is removed with its last task.
  struct IdRange {
    TaskId first;
    TaskId last;
    std::size_t tasks = 0;
  };

  void add(const Task& task);
  void remove(const Task& task);
  StoredTasks candidates(std::uint64_t hash) const;

  const cluster::Table& view_;
  std::map<std::pair<std::uint64_t, FrameworkId>, IdRange> ranges_;  // by the hash of a name
  std::size_t udp_backends_ = 0;
};

}  // namespace muster::daemon
