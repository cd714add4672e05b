#pragma once

// The start times of the tasks whose IDs have none (see marathon_start_ms()).
//
// Task::started_ms comes from an agent's clock, and moves when Mesos drops older statuses. This
// class therefore fixes each time once, and corrects it with the node's own observations: a task
// cannot have started after its first appearance, or before a snapshot that did not have it.
//
// The times are not replicated. The publisher has Mesos's reports, and other nodes know only when a
// task appeared, so they query the publisher.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <set>
#include <unordered_map>

#include "base/cluster_delta.hpp"
#include "base/observation.hpp"

namespace muster::cluster {

/// All times are Unix seconds. Sans-I/O and single-threaded.
class StartTimes {
 public:
  /// Removed tasks that are remembered, so that a task does not count as new when its agent
  /// returns.
  static constexpr std::size_t kMaxRemoved = 10'000;

  /// On the publisher: starts an observation. Call report() for each of its tasks afterwards.
  void begin(const Observation& observation, std::int64_t now);
  /// Returns true, once, if a snapshot shows that the task was launched after the previous one.
  bool report(const Task& task);
  /// On every node: takes each change of the view.
  void note(const ClusterDelta& delta, std::int64_t now);

  /// Returns nothing if neither the task's ID nor this node has a time.
  std::optional<std::int64_t> find(const Task& task) const;

 private:
  enum class Source : std::uint8_t {
    initial_state,  // the task is older than `seconds`
    appearance,     // the task joined the view at `seconds`
    settled,        // by an observed launch or by Mesos's report
  };
  struct Entry {
    std::uint32_t seconds = 0;
    std::uint16_t placement = 0;  // a hash of the agent and ports, to detect a reused task ID
    Source source = Source::initial_state;
    bool has_run : 1 = false;
    bool present : 1 = true;
  };
  struct Snapshot {
    std::int64_t time = 0;
    std::set<AgentId> agents;
    std::set<FrameworkId> frameworks;
  };

  Entry* update(const Task& task, std::int64_t now, Source source);

  std::unordered_map<std::uint64_t, Entry> entries_;  // by a hash of the task's key
  std::deque<std::uint64_t> removed_;
  Snapshot current_;
  Snapshot previous_;
  std::int64_t observed_at_ = 0;
  bool in_snapshot_ = false;
  bool complete_ = false;
};

}  // namespace muster::cluster
