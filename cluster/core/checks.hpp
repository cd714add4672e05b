#pragma once

// What Marathon's own health checks say of tasks, as one node knows it.
//
// The problem: Marathon runs most health checks itself, and Mesos never hears of them. All nodes
// have to know what they say, but a Marathon must not be asked by all nodes.
//
// How it works: one node, the watcher, asks each Marathon (watch.hpp says which node). It writes
// what it hears to a shard of that Marathon's own: a record for each task that Marathon checks, and
// one for each app. All nodes read them.
//
// A verdict counts while its watcher lives, for nobody else would take it back. After a watcher has
// gone, its verdicts count for kGrace: by then another node has asked Marathon, and an instance
// that is ill gets no connections in between.
//
// A watcher goes on until its successor has taken over the shard. So a node that is chosen and does
// not reach a Marathon harms nobody.

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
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

/// Sans-io, single-threaded, beside the Cluster, which is to be told of every change.
class Checks {
 public:
  static constexpr Duration kGrace{10'000};
  /// Another node took a shard although this one is to write it: two halves have met.
  static constexpr Duration kTakeBack{5'000};
  static constexpr std::size_t kMaxTasks = 100'000;  // of one Marathon, that it checks
  static constexpr std::size_t kMaxApps = 20'000;    // of one Marathon
  static constexpr std::size_t kMaxMarathons = 64;

  /// What counts for these tasks from now on; unchecked: nothing does.
  using Changes = std::vector<std::pair<TaskKey, Health>>;

  struct Marathon {
    WatcherRecord watcher;
    /// Health::unchecked marks an exempt task, which receives traffic without a result.
    std::map<TaskId, CheckedTask> tasks;
    std::map<std::string, MarathonApp> apps;
    std::map<std::string, MarathonAppStatus, std::less<>> app_statuses;  // by task_prefix()
    ConnectionRecord connection;
    bool own = false;    // this node is its watcher
    bool counts = true;  // its watcher lives, or has gone a moment ago
    std::optional<TimePoint> gone_since;

    /// Returns true if `connection` and `app_statuses` come from the current, live watcher.
    bool has_status() const noexcept { return counts && connection.watcher == watcher; }
    /// Returns null if the app with this task_prefix() is unknown.
    const MarathonAppStatus* find_app_status(std::string_view prefix) const;
  };

  /// Who this node is to the others, and its Member::epoch, which grows with every start: what was
  /// written before counts no more. Never called: a node without gossip, which keeps all for
  /// itself.
  void set_self(NodeId self, std::uint32_t epoch);

  /// What replication brought, of shards of kind marathon.
  Changes hear(std::span<const RecordWrite>, TimePoint now);
  /// The members whose status or epoch changed.
  Changes set_members(std::span<const Member>, TimePoint now);
  Changes on_timer(TimePoint now);
  std::optional<TimePoint> next_deadline() const;

  /// Whether this node is to ask the Marathons; from now on it takes over their shards.
  void elect(bool elected) { elected_ = elected; }
  /// It has to go on asking: it is elected, or its successor has yet to take over.
  bool is_watching() const;
  /// What a Marathon has just told this node. The first news of each has to be a snapshot.
  Changes observe(const MarathonUpdate&, TimePoint now);
  /// Another node writes this shard of take_own() under a higher term.
  void lost(const ShardId&, TimePoint now);
  /// True when Marathons should be asked anew, so that the next news is a snapshot.
  bool take_wants_snapshot(TimePoint now);
  /// What is to be written for it.
  OwnShards take_own() { return std::exchange(own_out_, {}); }

  /// The apps that have changed since the last call.
  std::vector<AppChange> take_apps() { return std::exchange(apps_out_, {}); }

  const std::map<FrameworkId, Marathon>& marathons() const noexcept { return marathons_; }
  /// The verdict that counts; null: there is none.
  const CheckedTask* find(const TaskKey&) const;
  /// What is known of this Marathon's tasks, for the node that begins to ask it.
  std::vector<CheckedTask> known(const FrameworkId&) const;

  std::vector<Problem> take_problems() { return std::exchange(problems_, {}); }

 private:
  using Entry = std::map<FrameworkId, Marathon>::value_type;

  void apply(Entry&, const RecordWrite&, Changes&);
  void put_task(Entry&, const TaskId&, std::optional<CheckedTask>, Changes&);
  void note(const Entry&, const TaskId&, Changes&) const;
  /// Of a shard that this node writes: what it says under this key.
  RecordWrite read(const Entry&, const RecordKey&) const;
  template <class Record>
  void write(const Entry&, RecordKey, const Record&);
  void write_end(const Entry&, RecordKey);
  bool take(Entry&, bool snapshot);
  void put_app(Entry&, const std::string& id, std::optional<MarathonApp>);
  void put_apps(Entry&, const MarathonUpdate&);
  void apply_status(Entry&, const RecordWrite&);
  void put_tasks(Entry&, const MarathonUpdate&, Changes&);
  void put_app_statuses(Entry&, const MarathonUpdate&);
  void put_connection(Entry&, MarathonConnection);
  bool lives(const WatcherRecord&) const;
  void weigh(Entry&, TimePoint now, Changes&);
  void refuse(std::string where, std::string what);

  NodeId self_;
  std::uint32_t epoch_ = 0;
  bool elected_ = false;
  std::map<std::string, std::uint32_t> alive_;  // epochs of living nodes, by id
  std::map<FrameworkId, Marathon> marathons_;
  OwnShards own_out_;
  std::optional<TimePoint> take_back_at_;
  std::vector<AppChange> apps_out_;
  std::vector<Problem> problems_;
};

}  // namespace muster::cluster
