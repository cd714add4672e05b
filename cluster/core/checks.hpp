#pragma once

// One node's copy of the results of Marathon's health checks.
//
// Marathon runs most health checks itself and does not report them to Mesos. All nodes need the
// results, but only one node, the watcher, queries Marathon (watch.hpp elects it). The watcher
// writes one shard per Marathon, with a record for each checked task and each app.
//
// Results outlast their watcher, so that a failing task gets no traffic however long the next
// watcher takes to reach Marathon. They expire only if no node is configured to query Marathon any
// more, because they could then never change.
//
// A watcher continues until its successor has taken over the shard, so electing a node that cannot
// reach Marathon does no harm.
//
// A discovered Marathon provides no app definitions. Its shard names the watcher only in the
// connection record, because a watcher record tells the ingress that unlisted apps were deleted.
// Release 0.9.0 therefore sees no watcher, and ignores the results after kGrace.

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/marathon_news.hpp"
#include "base/member.hpp"
#include "base/observation.hpp"
#include "base/time.hpp"
#include "cluster/core/own_shards.hpp"
#include "cluster/core/records.hpp"
#include "cluster/core/table.hpp"

namespace muster::cluster {

/// Sans-I/O and single-threaded. The caller passes all returned Changes to Cluster::set_checked().
class Checks {
 public:
  /// A Marathon counts as watched for this long after its watcher has left.
  static constexpr Duration kGrace{10'000};
  /// The delay before the elected watcher reclaims a shard that another node took over, as happens
  /// when a partition heals.
  static constexpr Duration kTakeBack{5'000};
  static constexpr std::size_t kMaxTasks = 100'000;  // checked tasks per Marathon
  static constexpr std::size_t kMaxApps = 20'000;    // per Marathon
  static constexpr std::size_t kMaxMarathons = 64;

  /// The new health of each affected task. Health::unchecked means that no result applies.
  using Changes = std::vector<std::pair<TaskKey, Health>>;

  struct Marathon {
    WatcherRecord watcher;
    /// Health::unchecked marks an exempt task, which receives traffic without a result.
    std::map<TaskId, CheckedTask> tasks;
    /// Copies of the `tasks` that are pending or unhealthy, or have a cause. These are usually few.
    std::map<TaskId, CheckedTask> impaired;
    std::size_t checked_tasks = 0;  // the `tasks` that are not exempt
    std::map<std::string, MarathonApp> apps;
    std::map<std::string, MarathonAppStatus, std::less<>> app_statuses;  // by task_prefix()
    /// The task_prefix() of the apps that this node saw being deleted. An app that is merely absent
    /// may be hidden from the watcher's account.
    std::set<std::string, std::less<>> deleted_apps;
    std::set<TaskId> restored;  // results from disk that no watcher has confirmed
    std::optional<TimePoint> restored_until;
    ConnectionRecord connection;
    bool has_app_list = false;  // the shard has a watcher record, so `apps` is complete
    bool own = false;           // this node is the watcher
    bool watched = true;        // the watcher is alive, or left less than kGrace ago
    bool results_valid = true;  // it is watched, or a node is configured to take over
    std::optional<TimePoint> gone_since;

    /// Returns true if `connection` and `app_statuses` come from the current, live watcher.
    bool has_status() const noexcept { return watched && connection.watcher == watcher; }
    bool is_connected() const noexcept { return has_status() && connection.connection.connected; }
    /// Returns null if the app with this task_prefix() is unknown.
    const MarathonAppStatus* find_app_status(std::string_view prefix) const;
  };

  /// Sets this node's ID and Member::epoch. The epoch increases at every start, which invalidates
  /// the results of earlier runs. A node without gossip never calls this, and writes no records.
  void set_self(NodeId self, std::uint32_t epoch);

  /// Applies replicated records from shards of kind `marathon`.
  Changes receive(std::span<const RecordWrite>, TimePoint now);
  /// Takes the members whose status or epoch changed.
  Changes set_members(std::span<const Member>, TimePoint now);
  /// Sets whether any member, alive or not, is configured to query Marathon. Takes effect with the
  /// next on_timer().
  void set_configured(bool configured) { configured_ = configured; }
  Changes on_timer(TimePoint now);
  std::optional<TimePoint> next_deadline() const;

  /// Sets whether this node is the elected watcher, which takes over the Marathon shards.
  void elect(bool elected) { elected_ = elected; }
  /// Declares that observe() gets the updates of discovered Marathons, which list no definitions.
  void set_discovering() { is_discovering_ = true; }
  /// Returns true if this node must query Marathon: it is elected, or no successor has taken over
  /// yet.
  bool is_watching() const;
  /// Applies an update from the local client. The first update of each Marathon must be a snapshot.
  Changes observe(const MarathonUpdate&, TimePoint now);
  /// Deletes all records of a Marathon, as if no node had ever queried it. Takes over its shard if
  /// necessary.
  Changes withdraw(const FrameworkId&);
  /// Notes that another node has taken over one of this node's shards with a higher term.
  void lost(const ShardId&, TimePoint now);
  /// Returns true once when the client must fetch a new snapshot to reclaim a lost shard.
  bool take_wants_snapshot(TimePoint now);
  /// Returns the records that this node must replicate.
  OwnShards take_own() { return std::exchange(pending_writes_, {}); }

  /// Returns the apps that changed since the last call.
  std::vector<AppChange> take_apps() { return std::exchange(app_changes_, {}); }

  const std::map<FrameworkId, Marathon>& marathons() const noexcept { return marathons_; }
  /// Returns the task's valid result, or null.
  const CheckedTask* find(const TaskKey&) const;
  /// Returns a Marathon's valid results, to initialize the client of a new watcher.
  std::vector<CheckedTask> known(const FrameworkId&) const;

  /// Returns the results that exclude tasks, in the format of the saved state, if they have changed
  /// since the last call.
  std::optional<std::vector<std::byte>> take_saved();
  /// Applies the output of take_saved() at startup, so that a restart admits no failing task.
  Changes restore(std::span<const std::byte> saved, TimePoint now);

  std::vector<Problem> take_problems() { return std::exchange(problems_, {}); }

 private:
  using Entry = std::map<FrameworkId, Marathon>::value_type;

  void apply(Entry&, const RecordWrite&, Changes&);
  void put_task(Entry&, const TaskId&, std::optional<CheckedTask>, Changes&);
  void add_change(const Entry&, const TaskId&, Changes&) const;
  /// Returns the current record for a key in a shard that this node owns.
  RecordWrite read(const Entry&, const RecordKey&) const;
  template <class Record>
  void write(const Entry&, RecordKey, const Record&);
  void write_deletion(const Entry&, RecordKey);
  bool take_over(Entry&, bool snapshot);
  void put_app(Entry&, const std::string& id, std::optional<MarathonApp>);
  void put_apps(Entry&, const MarathonUpdate&);
  void apply_status(Entry&, const RecordWrite&);
  void put_tasks(Entry&, const MarathonUpdate&, Changes&);
  void put_app_statuses(Entry&, const MarathonUpdate&);
  static void put_app_status(Marathon&, const std::string& prefix,
                             std::optional<MarathonAppStatus>);
  void put_connection(Entry&, MarathonConnection);
  bool is_alive(const WatcherRecord&) const;
  void update_validity(Entry&, TimePoint now, Changes&);
  void expire_restored(Entry&, TimePoint now, Changes&);
  void report_problem(std::string where, std::string what);

  NodeId self_;
  std::uint32_t epoch_ = 0;
  bool elected_ = false;
  bool configured_ = false;
  bool is_discovering_ = false;
  bool needs_saving_ = false;
  std::map<std::string, std::uint32_t> alive_;  // the epochs of live nodes, by ID
  std::map<FrameworkId, Marathon> marathons_;
  OwnShards pending_writes_;
  std::optional<TimePoint> take_back_at_;
  std::vector<AppChange> app_changes_;
  std::vector<Problem> problems_;
};

}  // namespace muster::cluster
