#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "tests/sim/faulty_mesos.hpp"

namespace muster::testing {

/// Checks the safety invariants for one run of one daemon:
///
/// 1. It does not revive a task that it knew had ended.
/// 2. Once it has current state, it routes no VIP to another app's endpoint.
/// 3. It does not drop a running task.
class Auditor {
 public:
  /// The records of different agents arrive separately, and lost datagrams must be repaired.
  static constexpr Duration kPropagation{1'000};

  Auditor(const FaultyMesos& mesos, const cluster::Table& restored) : mesos_{&mesos} {
    for (const auto& [key, task] : restored.tasks()) served_.insert(key);
    saved_ = served_;
  }

  /// These two return the violated invariant, or an empty string.
  std::string check(const ClusterDelta& delta, TimePoint now) {
    checked_revision_.reset();
    for (const Change<Task>& change : delta.tasks) {
      const TaskKey key = key_of(change.after ? *change.after : *change.before);
      const FaultyMesos::Life* const life = mesos_->find(key);
      if (change.after) {
        if (!served_.insert(key).second || life == nullptr || !life->ended || life->lost) continue;
        // A local report and the publisher's termination record are in different shards.
        if (change.after->told && now < *life->ended + kPropagation) continue;
        const bool knew = removed_.contains(key) || *life->ended + kPropagation < current_at_;
        if (knew) return "revived the ended task " + key.task.str();
      } else {
        served_.erase(key);
        if (life != nullptr && !life->ended) return "dropped the running task " + key.task.str();
        removed_.insert(key);
      }
    }
    return {};
  }

  std::string check(TimePoint now) {
    // Most steps change neither the node nor Mesos.
    if (std::exchange(checked_revision_, mesos_->revision()) != mesos_->revision()) {
      was_exact_ = is_exact();
      if (was_exact_) current_at_ = now;
      misrouted_ = served_ == mesos_->running() ? "" : find_misrouted();
    }
    if (was_exact_) current_at_ = now;
    if (misrouted_.empty()) routed_well_at_ = now;
    return now - routed_well_at_ > kPropagation ? misrouted_ : "";
  }

  /// Returns true while the deadline of invariant 2 runs.
  bool misroutes() const { return !misrouted_.empty(); }
  bool serves(const TaskKey& key) const { return served_.contains(key); }

  /// Returns true if the node serves the running tasks, and otherwise only lost ones.
  bool is_exact() const {
    const auto& running = mesos_->running();
    return std::ranges::includes(served_, running) &&
           (served_.size() == running.size() || std::ranges::all_of(served_, [&](const auto& key) {
              const FaultyMesos::Life* const life = mesos_->find(key);
              return life != nullptr && (!life->ended || life->lost);
            }));
  }

 private:
  /// A node's state is current for an endpoint if the node knows the task that runs there.
  std::string find_misrouted() const {
    std::map<Endpoint, std::string> apps;
    for (const TaskKey& key : served_) {
      const FaultyMesos::Life* const life = mesos_->find(key);
      if (life != nullptr && !life->ended) apps.emplace(endpoint(*life), life->task.name);
    }
    for (const TaskKey& key : served_) {
      const FaultyMesos::Life* const life = mesos_->find(key);
      if (life == nullptr) {
        if (saved_.contains(key) && current_at_ == TimePoint{}) continue;  // the node has moved
        return "routes to " + key.task.str() + " of another cluster";
      }
      const auto app = apps.find(endpoint(*life));
      if (app == apps.end() || app->second == life->task.name) continue;
      return "routes " + life->task.name + " to " + to_string(app->first) + " of " + app->second;
    }
    return {};
  }
  static const Endpoint& endpoint(const FaultyMesos::Life& life) {
    return life.task.ports.front().endpoints.front();
  }

  const FaultyMesos* mesos_;
  std::set<TaskKey> served_;
  std::set<TaskKey> saved_;
  std::set<TaskKey> removed_;
  std::optional<std::uint64_t> checked_revision_;  // of Mesos, for the next two
  bool was_exact_ = false;
  std::string misrouted_;
  TimePoint current_at_{};
  TimePoint routed_well_at_ = TimePoint::max();
};

}  // namespace muster::testing
