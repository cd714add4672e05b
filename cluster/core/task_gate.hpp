#pragma once

#include <cstddef>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "base/cluster_delta.hpp"
#include "base/time.hpp"
#include "cluster/core/checks.hpp"

namespace muster::cluster {

/// Marks a new task as pending until the watcher has reported it. Mesos often reports a task before
/// Marathon responds, and the task would otherwise receive traffic before its first check.
///
/// Each node decides when it first sees a task, so the gate never removes an active backend. It
/// fails open: tasks pass while Marathon is unreachable, and after a timeout.
class TaskGate {
 public:
  /// The longest wait for a task of an app with checks. Equals the timeout of a Marathon request.
  static constexpr Duration kTimeout{30'000};
  /// The longest wait if the app is unknown: it is new, or the Marathon account cannot read it.
  static constexpr Duration kUnknownAppTimeout{10'000};

  /// Call this with every delta, before applying it. Returns changes for Cluster::set_checked().
  Checks::Changes hold(const ClusterDelta&, const Checks&, TimePoint now);
  /// Call this after every change of `checks`, and periodically. Returns the released tasks.
  Checks::Changes release(const Checks& checks, TimePoint now);

  /// The waiting tasks, with the time at which each appeared.
  const std::map<TaskKey, TimePoint>& held() const noexcept { return held_; }

 private:
  using AppKey = std::pair<FrameworkId, std::string>;  // with the task ID prefix

  /// Returns how long the task may wait, or zero if it passes.
  Duration timeout_for(const TaskKey&, const Checks&) const;

  std::map<TaskKey, TimePoint> held_;
  /// Unknown apps whose wait has timed out once. Their later tasks pass immediately.
  std::set<AppKey> unreadable_apps_;
  bool complete_ = false;  // before that, a task that appears may have been running for long
};

}  // namespace muster::cluster
