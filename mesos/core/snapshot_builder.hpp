#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/json/scan.hpp"
#include "base/run_both.hpp"
#include "mesos/core/elements.hpp"
#include "mesos/core/snapshot.hpp"

namespace muster::mesos {

inline constexpr std::size_t kMaxTasks =
    2'000'000;  // with those that ended; of the rest cluster/ takes half
inline constexpr std::size_t kMaxAgents = 200'000;
inline constexpr std::size_t kMaxFrameworks = 100'000;
inline constexpr std::size_t kMaxFrameworkMember = 8 * kMaxText;  // of its JSON text

/// Gathers what a document says, in whatever order it says it, and joins it at the end.
class SnapshotBuilder {
 public:
  /// `run_both`: for the work on many tasks, which takes longest.
  explicit SnapshotBuilder(RunBoth run_both = run_sequentially) : beside_{std::move(run_both)} {}

  /// The text has to stay until read_tasks() or finish().
  void add_task(std::string_view json);
  void read_tasks();
  /// One that is over, whatever state it was left in.
  void add_ended_task(std::string_view json);
  /// One that a master lists as completed. Some of those read LOST, or even RUNNING, and say
  /// nothing; the others tell an end that nobody may have heard of.
  void add_completed_task(std::string_view json);
  /// Reads the executor that `scan` stands at, in any API's format, and calls `on_other` for the
  /// members that are not about its ID or labels.
  void read_executor(JsonScan& scan, const std::function<void(std::string_view)>& on_other = {});
  void add_agent(std::string_view json);
  void add_recovering(std::string_view json);
  void add_framework(std::string_view json);
  /// One that was removed, by its id or as a `framework_info`.
  void add_completed_framework(std::string_view json);
  /// An executor, or another sign that what uses resources is shown.
  void see_work() { sees_work_ = true; }
  void see_usage() { in_use_ = true; }
  void see_orphan() { snapshot_.orphans = sees_work_ = true; }
  void set_leader(std::string_view json);
  void set_leader_hostname(std::string_view json);
  void set_not_leading() { snapshot_.not_leading = true; }
  void set_master_id(std::string_view json) { snapshot_.master_id = json.substr(0, kMaxText); }
  void set_heartbeat(std::string_view json);
  /// Of an agent that says nothing of its address.
  void set_address(const IpAddress& address) { address_ = address; }

  Snapshot finish(const KnownHosts& hosts) &&;

 private:
  struct ReadTask {
    TaskId id;
    std::string_view id_text;  // of `id`: sorting goes by it, and needs a pointer less
    TaskState state;
    PackedTask packed;
  };
  using ReadTasks = std::map<FrameworkId, std::vector<ReadTask>>;  // each in order of their ids
  using Entry = std::map<TaskId, PackedTask>::value_type;
  struct Joined {
    std::vector<std::shared_ptr<const TaskSlice>> slices;
    std::vector<Task> tasks;  // not packed yet
    std::vector<TaskKey> waiting;
    Problems problems;
  };

  bool fits(std::size_t size, std::size_t max, std::string_view what);
  static ReadTasks read(std::span<const std::string_view> texts, Problems& problems);
  void take(const FrameworkId& framework, std::span<ReadTask> one, std::span<ReadTask> other);
  void take_ended(TaskKey key, TaskState state);
  void join(std::span<const std::pair<const FrameworkId*, Entry*>> tasks, bool pack,
            Joined& out) const;
  void join_tasks();

  const RunBoth beside_;
  std::vector<std::string_view> texts_;  // of tasks, not read yet
  Snapshot snapshot_;
  ElementParser elements_{snapshot_.problems};
  std::map<TaskKey, GoneReason> gone_;
  std::set<FrameworkId> frameworks_gone_;
  std::size_t task_count_ = 0;
  bool sees_work_ = false;
  bool in_use_ = false;
  std::string leader_;
  std::string leader_hostname_;
  std::optional<IpAddress> address_;
};

inline constexpr std::string_view kBlind =
    "Mesos reports resources in use but lists no tasks; check that muster's credentials have "
    "the view_frameworks, view_tasks and view_executors permissions";

/// Whether an object like `{"cpus": 0.5, "ports": "[31000-31001]"}` says that there is any; one in
/// it counts as well. `scan` stands at it.
bool any_resources(JsonScan& scan);

/// Reads the `get_state` value that `scan` stands at.
void read_get_state(JsonScan& scan, SnapshotBuilder& builder);

/// Reads the `get_executors` value that `scan` stands at.
void read_get_executors(JsonScan& scan, SnapshotBuilder& builder);

/// The addresses of an agent whose pid and hostname are no literals, where they are known.
void fill_from_hosts(Agent& agent, const KnownHosts& hosts);
/// The same for a framework: its scheduler's host is known by name only.
void fill_from_hosts(Framework& framework, const KnownHosts& hosts);
/// Whether it needs that at all; then the name may mean another address some day.
bool known_by_name(const Framework& framework);
/// Whether it still needs it.
bool lacks_address(const Framework& framework);

/// How a task ended, for one in a terminal state.
GoneReason gone_reason(TaskState state) noexcept;

}  // namespace muster::mesos
