#pragma once

// Everything that records tell, and who said it.
//
// Records reach a node in any order, some more than once, and from three places: the publisher, the
// speakers of agents, and this node's disk. The table has one row for each thing. A row says what
// is known, and how far that can be trusted:
//
// - A task's row has up to two words, the publisher's and the speaker's. The speaker's counts, but
//   an end counts from either. The task is visible while its agent and its framework are known.
// - A word is unconfirmed if it was on the disk, or if another node has begun to publish since it
//   was heard. It is served all the same. The caller takes away what is still unconfirmed once the
//   publisher has said everything (unconfirmed(), from_disk()).
//
// So what is visible depends on the records alone, and not on their order. There is one exception:
// if two agents have the same task, the record that came last counts.

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/cluster_delta.hpp"
#include "base/observation.hpp"
#include "cluster/core/liveness.hpp"
#include "cluster/core/records.hpp"
#include "cluster/core/rows.hpp"
#include "cluster/core/touched.hpp"

namespace muster::cluster {

inline constexpr std::size_t kMaxProblems = 256;  // kept until somebody takes them

/// What a Marathon says of an app from now on; without one, it is gone.
struct AppChange {
  FrameworkId framework;
  std::string id;
  Shared<MarathonApp> app;
};

struct InstanceRow {
  AgentId agent;  // whose shard contains the record
  InstanceRecord record;
  std::uint32_t heard = 0;  // as in Row
};

class Table {
 public:
  Table() = default;
  Table(const Table&) = delete;
  Table& operator=(const Table&) = delete;

  using TaskRows = std::map<TaskKey, TaskRow>;
  using AgentRows = std::map<AgentId, Row<Agent>>;
  using FrameworkRows = std::map<FrameworkId, Row<Framework>>;
  using MasterRows = std::map<Endpoint, Row<Master>>;
  using VipRows = std::map<VipName, Row<VipAllocation>>;
  using FormerVipRows = std::map<VipName, Row<FormerVip>>;
  using Speakers = std::map<AgentId, SpeakerRecord>;

  enum class Source : std::uint8_t { node, disk };

  /// Applies all, then says what differs from before; `complete` is left to the caller. A record
  /// that cannot be read is a Problem and changes nothing; an unknown kind is ignored. `said`: of
  /// tasks, in the order of `writes`.
  ClusterDelta apply(std::span<const RecordWrite> writes, Source source = Source::node,
                     std::vector<Said> said = {});

  /// Marks the tasks on these hosts, and no others, as Task::host_down. On those that have rebooted
  /// the tasks known now, each until its record changes.
  ClusterDelta set_down(const DownHosts&);

  /// Task::health_by_marathon of these, whether they are known already or not.
  ClusterDelta set_checked(std::span<const std::pair<TaskKey, Health>>);
  /// Task::app of the tasks of these apps.
  ClusterDelta set_apps(std::span<const AppChange>);
  /// A publisher of an earlier release never updates the instance records. While they are frozen,
  /// they apply only to tasks on unreachable agents, so that a returning task is not locked out.
  ClusterDelta set_instances_frozen(bool frozen);

  // ---- what others see ----
  Shown<TaskRows> tasks() const noexcept { return {tasks_, visible_}; }
  Shown<AgentRows> agents() const noexcept { return {agents_, agents_.size()}; }
  Shown<FrameworkRows> frameworks() const noexcept { return {frameworks_, frameworks_.size()}; }
  Shown<MasterRows> masters() const noexcept { return {masters_, masters_.size()}; }
  Shown<VipRows> vips() const noexcept { return {vips_, vips_.size()}; }
  /// The same as tasks(), for another thread to make them: it costs a pointer for each.
  std::vector<KeptTask::Ptr> list() const;
  /// Null: not there, or not visible.
  std::shared_ptr<const Task> task(const TaskKey& key) const { return tasks().get(key); }
  std::shared_ptr<const Agent> agent(const AgentId& id) const { return agents().get(id); }

  /// The allocations with what vips() leaves out: since when, and unused since when.
  const std::map<VipName, VipRecord>& vip_records() const noexcept { return vip_records_; }
  /// Set once a publisher had a complete state; see CompleteRecord.
  const std::optional<CompleteRecord>& complete_record() const noexcept { return complete_record_; }
  /// Agents that have a speaker, and which node is it.
  const Speakers& speakers() const noexcept { return speakers_; }
  /// Agents that the master has lost sight of: AgentRecord::unseen.
  const std::set<AgentId>& unseen() const noexcept { return unseen_; }
  const std::map<TaskKey, InstanceRow>& instances() const noexcept { return instances_; }
  const std::map<TaskKey, DrainRecord>& drains() const noexcept { return drains_; }
  /// How many of these hosts' agents have tasks.
  std::size_t count_busy(const DownHosts&) const;

  // ---- who said what ----
  /// All tasks, visible or not.
  const TaskRows& rows() const noexcept { return tasks_; }
  /// Tasks that are not visible: they have ended, or their agent or framework is not known.
  std::size_t waiting() const noexcept { return tasks_.size() - visible_; }
  /// Of the tasks of this agent, visible or not, the keys of those that its speaker tells of.
  std::vector<TaskKey> told_by(const AgentId&) const;
  /// What a write with this shard and key would say now; no value: it is not there.
  RecordWrite read(const ShardId&, const RecordKey&) const;
  RecordWrite read_instance(const TaskKey&, const AgentId&) const;
  RecordWrite read_drain(const TaskKey&) const;

  // ---- what has yet to be confirmed ----
  /// Another node publishes from now on: each record of a publisher's has to be heard again.
  void unconfirm();
  void confirm() noexcept { all_confirmed_ = true; }
  template <class AnyRow>
  bool is_confirmed(const AnyRow& row) const noexcept {
    return all_confirmed_ || row.heard == round_;
  }
  bool all_confirmed() const noexcept { return all_confirmed_; }
  std::size_t unconfirmed_agents() const noexcept {
    return all_confirmed_ ? 0 : unconfirmed_agents_;
  }
  /// Writes that take away what is unconfirmed.
  std::vector<RecordWrite> unconfirmed() const;
  std::vector<RecordWrite> unconfirmed_tasks() const;

  /// The same for the words of speakers: those on the disk that were not repeated since.
  std::size_t from_disk() const noexcept { return from_disk_; }
  std::vector<RecordWrite> from_disk(const AgentId&) const;
  std::vector<RecordWrite> all_from_disk() const;
  void confirm_told(const AgentId&);

  std::vector<Problem> take_problems();

  /// What must hold between any two calls; the first thing that does not, or nothing. It walks
  /// through everything: for tests.
  std::string_view check() const;

 private:
  using TaskEntry = TaskRows::value_type;
  struct Batch {
    explicit Batch(const Table& table)
        : tasks{table.tasks_, table.visible_},
          agents{table.agents_, table.agents_.size()},
          frameworks{table.frameworks_, table.frameworks_.size()},
          masters{table.masters_, table.masters_.size()},
          vips{table.vips_, table.vips_.size()},
          former_vips{table.former_vips_, table.former_vips_.size()} {}
    Touched<TaskRows> tasks;
    /// Tasks that were made on the way; TaskRow::made says which may be the row's.
    std::vector<std::pair<KeptTask::Ptr, std::shared_ptr<const Task>>> made;
    Touched<AgentRows> agents;
    Touched<FrameworkRows> frameworks;
    Touched<MasterRows> masters;
    Touched<VipRows> vips;
    Touched<FormerVipRows> former_vips;
  };

  void apply_one(const RecordWrite&, Batch&);
  void apply_task(const RecordWrite&, Batch&);
  void apply_agent(const RecordWrite&, Batch&);
  void apply_framework(const RecordWrite&, Batch&);
  void apply_master(const RecordWrite&, Batch&);
  void apply_vip(const RecordWrite&, Batch&);
  void apply_complete(const RecordWrite&);
  void apply_speaker(const RecordWrite&);
  void apply_instance(const RecordWrite&, Batch&);
  void apply_drain(const RecordWrite&, Batch&);
  void join_if_known(const TaskKey&, Batch&);
  Exclusion exclusion_of(const TaskKey&, const AgentId&) const;
  /// False: there are kMaxOtherRecords already.
  template <class Rows, class T>
  bool put(Rows&, const typename Rows::key_type&, T value, Touched<Rows>&);

  void put_word(std::shared_ptr<Task>, std::span<const std::byte> record, Batch&);
  void end_word(const TaskKey&, const ShardId&, Batch&);
  void put_beneath(TaskEntry&, KeptTask::Ptr, Batch&);
  std::shared_ptr<const KeptTask::OfApp> of_app(const TaskKey&, const KeptTask& word) const;
  Shared<MarathonApp> app_of(const TaskKey&) const;
  TaskEntry& add_task(TaskRows::iterator place, TaskKey, const AgentId&);
  TaskRows::iterator remove_task(TaskRows::iterator, Batch&);
  static std::vector<TaskEntry*>::iterator place_in(std::vector<TaskEntry*>&, const TaskKey&);
  void join(TaskEntry&, KeptTask::Ptr word, bool host_down, Batch&,
            std::shared_ptr<Task> said = nullptr);
  static void finish(const Batch&, std::vector<Change<Task>>&);
  void join_again(TaskEntry&, Batch&, bool gone = false);
  void join_tasks_of(const AgentId&, Batch&, bool gone = false);
  void set_from_disk(TaskRow&, bool from_disk) noexcept;
  std::uint32_t heard_now() const noexcept { return source_ == Source::disk ? 0 : round_; }

  void refuse(const RecordWrite&, DecodeError);
  void note_problem(Problem);

  TaskRows tasks_;
  std::size_t visible_ = 0;  // of tasks_
  /// In the order of their keys; an agent without tasks is not in it.
  std::map<AgentId, std::vector<TaskEntry*>> of_agent_;
  AgentRows agents_;
  std::set<AgentId> unseen_;
  FrameworkRows frameworks_;
  MasterRows masters_;
  VipRows vips_;
  FormerVipRows former_vips_;  // of those that have any
  std::map<VipName, VipRecord> vip_records_;
  std::optional<CompleteRecord> complete_record_;
  Speakers speakers_;
  std::map<TaskKey, InstanceRow> instances_;
  bool instances_frozen_ = false;
  std::map<TaskKey, DrainRecord> drains_;
  DownHosts down_;
  std::map<TaskKey, Health> checked_;  // by Marathon; without those that are unchecked
  std::map<FrameworkId, std::map<std::string, Shared<MarathonApp>, std::less<>>>
      apps_;  // by task_prefix()

  std::uint32_t round_ = 1;  // counts unconfirm(); 0 is the disk's
  bool all_confirmed_ = true;
  std::size_t unconfirmed_agents_ = 0;
  std::size_t from_disk_ = 0;     // tasks
  Source source_ = Source::node;  // of the batch in work
  std::vector<Problem> problems_;
};

}  // namespace muster::cluster
