#pragma once

// Decides on the publisher which tasks have been replaced and must not serve again.
//
// A task keeps running when Mesos loses its agent, and the scheduler may start a replacement. Two
// rules keep clients away from the old task:
//
// - Any app: a task that Mesos reports as lost or unreachable is replaced once another task of the
//   app begins to serve, or its scheduler no longer wants it. It returns to service only if Mesos
//   reports it again.
// - An app with MUSTER_SINGLE: every task but the newest one that has run is replaced. A replaced
//   task returns to service only if Mesos reports it and no newer task is left.
//
// The decisions are published as InstanceRecords in the shard of the task's agent, so a returning
// task and its exclusion reach other nodes together. See
// docs/adr/023-who-publishes.md.

#include <compare>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "base/cluster_delta.hpp"
#include "base/observation.hpp"
#include "cluster/core/hold_down.hpp"
#include "cluster/core/records.hpp"
#include "cluster/core/table.hpp"

namespace muster::cluster {

/// Tracks only lost tasks and tasks with MUSTER_SINGLE. Sans-I/O and single-threaded.
class Succession {
 public:
  /// `table` must outlive this object.
  explicit Succession(const Table& table) : table_{&table} {}

  /// Continues from the records that an earlier publisher or the saved state left in the table.
  void adopt_all();
  /// Continues from one instance record that the table has just received.
  void adopt(const TaskKey& key);
  bool tracks(const TaskKey& key) const { return app_of_.contains(key); }

  /// Returns true if Mesos has reported to this publisher that a task with MUSTER_SINGLE has
  /// terminated. A task that the master has lost or omits may still run.
  bool has_terminated(const TaskKey& key) const;

  /// Starts an observation. Call report() for each of its tasks afterwards.
  void begin(const Observation& observation);
  /// `is_new` means that the task was launched since the previous snapshot.
  void report(const Task& task, bool is_new);
  /// Takes each change of the view. Added tasks can be successors only if they are `new_tasks`.
  void note(const ClusterDelta& delta, bool new_tasks);

  /// Replaces a lost task that its scheduler no longer wants. Other tasks are not affected.
  void set_unwanted(const TaskKey& key);

  /// Returns the writes that bring the table's instance records up to date. A task returns to
  /// service only when `settled`, because the rest of an observation may contain a newer task.
  std::vector<RecordWrite> reconcile(const HoldDown<TaskKey>& held, bool settled);

 private:
  /// Other nodes ask about a termination within a second.
  static constexpr std::size_t kMaxTerminated = 100;

  struct AppKey {
    FrameworkId framework;
    std::string app_id;
    std::string vip;  // separates unrelated services whose apps were inferred from equal names
    friend auto operator<=>(const AppKey&, const AppKey&) = default;
  };
  struct Instance {
    AgentId agent;
    InstanceRecord record = {};
    std::uint32_t reported_in = 0;   // the value of snapshot_ when Mesos last listed the task
    std::uint64_t launch_order = 0;  // the value of launches_ when the launch was reported
    std::uint64_t run_order = 0;     // the value of launches_ when the task first ran
    bool lost = false;
    bool launching = false;  // has MUSTER_SINGLE and has not run yet
  };
  using Instances = std::map<TaskKey, Instance>;

  static AppKey app_key_of(const Task& task);
  static const Instance* newest_single(const Instances& instances);
  Instance* touch(const TaskKey& key);
  Instance& track(const Task& task);
  bool is_reported(const Instance& instance) const { return instance.reported_in == snapshot_; }
  void note_first_run(const Task& task, Instance& instance);
  void forget_finished(Instances& instances);
  void decide(const AppKey& app, Instances& instances, const HoldDown<TaskKey>& held, bool settled);
  void write(const TaskKey& key, const InstanceRecord& record, const AgentId& agent);

  const Table* table_;
  std::map<AppKey, Instances> apps_;
  std::map<TaskKey, AppKey> app_of_;
  /// The number of tasks per app that began to serve since the last observation ended.
  std::map<AppKey, std::size_t> successors_;
  std::set<AppKey> changed_;
  std::set<AppKey> unsettled_;  // to reconcile again after the observation
  std::vector<RecordWrite> writes_;
  std::deque<TaskKey> terminated_;    // see has_terminated(); the oldest first
  std::uint32_t snapshot_ = 1;        // counts snapshots
  std::uint64_t launches_ = 0;        // counts the launches of tasks with MUSTER_SINGLE
  std::uint64_t snapshot_order_ = 0;  // the launch_order of the new tasks in the latest snapshot
  bool observing_ = false;
};

/// Returns the VIPs at which several tasks with MUSTER_SINGLE receive traffic, each with two of
/// those tasks: `db.marathon:5432 (a.1, b.1)`. Any node can call it.
std::vector<std::string> shared_single_vips(const Table& table);

}  // namespace muster::cluster
