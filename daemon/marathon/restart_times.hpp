#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>

#include "base/cluster_delta.hpp"

namespace muster::daemon {

/// Records when this node first saw each task of a restarted Marathon instance. Such a task keeps
/// the instance's UUID, so the time in its ID is that of the instance's first task.
class RestartTimes {
 public:
  /// Removed tasks that are remembered, so that a task does not count as new when its agent
  /// returns.
  static constexpr std::size_t kMaxRemoved = 10'000;

  /// Call this with every delta. `now` is in Unix seconds.
  void note(const ClusterDelta&, std::int64_t now);
  /// Returns nothing for other tasks, and for tasks of this node's initial state.
  std::optional<std::int64_t> find(const TaskKey&) const;

 private:
  struct Entry {
    std::optional<std::int64_t> time;
    bool present = true;
  };

  std::map<TaskKey, Entry> tasks_;
  std::deque<TaskKey> removed_;
  bool complete_ = false;
};

}  // namespace muster::daemon
