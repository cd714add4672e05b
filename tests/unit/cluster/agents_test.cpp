#include <algorithm>
#include <chrono>

#include <doctest/doctest.h>

#include "cluster/core/cluster.hpp"
#include "samples.hpp"

using namespace muster;
using namespace muster::cluster;
using namespace muster::testing;
using namespace std::chrono_literals;

namespace {

constexpr TimePoint kStart{1000s};
constexpr Cluster::WallTime kWall{1'700'000'000s};

/// A cluster of one node, and what is told of its agent.
struct Alone {
  explicit Alone(ClusterOptions options = {}) : cluster{options} {}
  Cluster cluster;
  TimePoint now = kStart;

  Cluster::WallTime wall() const {
    return kWall + std::chrono::duration_cast<std::chrono::seconds>(now - kStart);
  }
  ClusterDelta master(const Observation& seen) { return cluster.observe(seen, now, wall()); }
  ClusterDelta agent(const Observation& seen) {
    ClusterDelta delta = cluster.observe_agent(seen, now, wall());
    cluster.on_timer(now, wall());
    return delta;
  }
  void pass(Duration time) {
    for (const TimePoint end = now + time; now < end; now += 1s) cluster.on_timer(now, wall());
  }
};

/// What agent a1 says: `tasks` tasks t0, t1, ...
Observation says(int tasks) {
  return make_snapshot(tasks);
}

ClusterOptions speaking() {
  ClusterOptions options;
  options.speaks = true;
  return options;
}

RecordWrite task_write(ShardKind kind, const Task& task) {
  return {{kind, task.agent_id}, record_key(key_of(task)), *encode(task)};
}

RecordWrite without_value(RecordWrite write) {
  write.value.reset();
  return write;
}

}  // namespace

/// Tasks of which both the publisher and a speaker have a word.
std::size_t told_twice(const Table& table) {
  return static_cast<std::size_t>(
      std::count_if(table.rows().begin(), table.rows().end(),
                    [](const auto& row) { return row.second.overridden != nullptr; }));
}

TEST_SUITE_BEGIN("cluster/core/agents");

TEST_CASE("that somebody speaks for an agent is a record like others, wrong ones are refused") {
  const SpeakerRecord record{"node-1", true};
  const auto bytes = encode(record);
  REQUIRE(bytes.has_value());
  CHECK(*decode_speaker(speaker_key(), *bytes) == record);
  CHECK(decode_speaker(complete_key(), *bytes).error() == DecodeError::bad_key);
  CHECK(decode_speaker(speaker_key(), {}).error() == DecodeError::truncated);
  Table view;
  view.apply(std::vector<RecordWrite>{{{ShardKind::agent, AgentId{"a1"}}, speaker_key(), *bytes}});
  CHECK(view.speakers().empty());
  CHECK(view.take_problems().size() == 1);
}

TEST_CASE("what the agent's node says goes before what the master says, in whatever order") {
  Task by_master = make_task("t1");
  by_master.name = "old";
  Task by_agent = make_task("t1");
  by_agent.name = "new";
  const auto master = task_write(ShardKind::agent, by_master);
  const auto agent = task_write(ShardKind::agent_tasks, by_agent);
  const std::vector<RecordWrite> owners{
      {{ShardKind::agent, AgentId{"a1"}}, record_key(AgentId{"a1"}), *encode(make_agent("a1"))},
      {{ShardKind::frameworks, {}}, record_key(FrameworkId{"f1"}), *encode(make_framework("f1"))}};
  for (const bool agent_first : {false, true}) {
    CAPTURE(agent_first);
    Table view;
    view.apply(owners);
    view.apply(std::vector{agent_first ? agent : master});
    view.apply(std::vector{agent_first ? master : agent});
    CHECK(view.task(key("t1"))->name == "new");
    CHECK(told_twice(view) == 1);
    CHECK(view.told_by(AgentId{"a1"}) == std::vector<TaskKey>{key("t1")});
    // Each can be read back, as it was written.
    CHECK(view.read(master.shard, master.key) == master);
    CHECK(view.read(agent.shard, agent.key) == agent);
    Table other;
    other.apply(owners);
    other.apply(std::vector{agent, master});
    view.apply(std::vector{without_value(agent)});
    REQUIRE(view.task(key("t1")) != nullptr);
    CHECK(view.task(key("t1"))->name == "old");
    CHECK(view.told_by(AgentId{"a1"}).empty());
    other.apply(std::vector{without_value(master)});
    CHECK(other.task(key("t1"))->name == "new");
    other.apply(std::vector{without_value(agent)});
    CHECK(other.task(key("t1")) == nullptr);
  }
}

TEST_CASE("the deletion of a termination record does not revive a saved local report") {
  Task ended = make_task("t1");
  ended.state = TaskState::finished;
  const auto termination = task_write(ShardKind::agent, ended);
  const auto report = task_write(ShardKind::agent_tasks, make_task("t1"));
  const std::vector<RecordWrite> saved{
      {{ShardKind::agent, AgentId{"a1"}}, record_key(AgentId{"a1"}), *encode(make_agent("a1"))},
      {{ShardKind::frameworks, {}}, record_key(FrameworkId{"f1"}), *encode(make_framework("f1"))},
      report};
  Table view;
  view.apply(saved, Table::Source::disk);
  view.apply(std::vector{termination});
  view.apply(std::vector{without_value(termination)});
  CHECK(view.task(key("t1")) == nullptr);
  CHECK(view.check() == "");
  view.apply(std::vector{report});
  CHECK(view.task(key("t1")) != nullptr);
}

TEST_CASE("a reused endpoint ends a task that the publisher has not handed over yet") {
  Alone node;
  node.master(make_snapshot(3));
  node.agent(says(3));
  Observation replaced = says(2);
  replaced.tasks_gone = {{key("t2"), GoneReason::terminal}};
  replaced.tasks.push_back(make_task("successor"));
  replaced.tasks.back().ports[0].endpoints = {endpoint_of("t2")};
  node.agent(replaced);
  node.pass(2s);
  CHECK(node.cluster.view().task(key("t2")) == nullptr);
  CHECK(node.cluster.view().tasks().size() == 3);
}

TEST_CASE("a task stays during a merge until its speaker's shard has had time to arrive") {
  ClusterOptions options = speaking();
  options.replicated = true;
  Cluster follower{options};
  const auto published = task_write(ShardKind::agent, make_task("t1"));
  const std::vector<RecordWrite> replica{
      {{ShardKind::agent, AgentId{"a1"}}, record_key(AgentId{"a1"}), *encode(make_agent("a1"))},
      {{ShardKind::frameworks, {}}, record_key(FrameworkId{"f1"}), *encode(make_framework("f1"))},
      {{ShardKind::masters, {}}, complete_key(), *encode(CompleteRecord{1, 0})}};
  follower.replicate(replica, kStart);
  follower.replicate(std::vector{published}, kStart);
  follower.unconfirm();
  follower.replicate(std::vector{without_value(published)}, kStart);
  follower.replicate(replica, kStart);
  CHECK(follower.view().task(key("t1")) != nullptr);
  follower.on_timer(kStart + 10s, kWall);
  CHECK(follower.view().task(key("t1")) == nullptr);
}

TEST_CASE("a node by itself serves what its agent says, ahead of the master") {
  Alone node;
  node.master(make_snapshot(3));
  node.agent(says(4));  // one has just started
  CHECK(node.cluster.view().tasks().size() == 4);
  CHECK(node.cluster.status(node.now).own_tasks == 4);
  CHECK(node.cluster.status(node.now).own_agent == AgentId{"a1"});
  node.pass(15s);
  CHECK(told_twice(node.cluster.view()) == 0);
  // The master's words about them count no more, but for their end; its silence neither.
  node.master(gone("t0", GoneReason::lost));
  node.master(make_snapshot(1));
  CHECK(node.cluster.view().tasks().size() == 4);
  Observation ended = says(3);
  ended.tasks_gone = {{key("t3"), GoneReason::terminal}};
  node.agent(ended);
  CHECK(node.cluster.view().tasks().size() == 3);
}

TEST_CASE("an end counts whoever tells it: the node beside the agent may be unable to ask it") {
  Alone node;
  node.master(make_snapshot(3));
  node.agent(says(3));
  node.pass(20s);
  const auto written = [&](const char* task) {
    return node.cluster.view().read({ShardKind::agent, AgentId{"a1"}}, record_key(key(task))).value;
  };
  node.master(gone("t1", GoneReason::terminal));
  CHECK(node.cluster.view().tasks().size() == 2);
  node.master(make_snapshot(1));
  CHECK(node.cluster.view().task(key("t1")) == nullptr);
  SUBCASE("the node says so too, and nothing is left of it") {
    CHECK(written("t1"));
    Observation ended = says(3);
    ended.tasks.erase(ended.tasks.begin() + 1);
    ended.tasks_gone = {{key("t1"), GoneReason::terminal}};
    node.agent(ended);
    node.pass(Editor::kHandOver);
    CHECK(written("t1"));  // until every node has the speaker's deletion
    node.pass(Editor::kHandOver + 1s);
    CHECK_FALSE(written("t1"));
    CHECK(node.cluster.view().waiting() == 0);
    CHECK(node.cluster.view().tasks().size() == 2);
  }
  SUBCASE("a scheduled deletion spares the record of a later task with the same ID") {
    Observation ended = says(1);
    ended.tasks_gone = {{key("t1"), GoneReason::terminal}, {key("t2"), GoneReason::terminal}};
    node.agent(ended);
    node.agent(says(3));
    node.master(make_snapshot(3));
    CHECK(node.cluster.view().task(key("t1")) != nullptr);
    node.master(gone("t1", GoneReason::terminal));
    node.pass(3 * Editor::kHandOver);
    CHECK(node.cluster.view().task(key("t1")) == nullptr);
  }
  SUBCASE("a restart before the deletion leaves no record behind") {
    Observation ended = says(1);
    ended.tasks_gone = {{key("t1"), GoneReason::terminal}, {key("t2"), GoneReason::terminal}};
    node.agent(ended);
    Alone again;
    REQUIRE(again.cluster.restore(node.cluster.save(), again.now, again.wall()).has_value());
    again.pass(3 * Editor::kHandOver);
    CHECK(again.cluster.view().waiting() == 0);
  }
  SUBCASE("its id is used again") {
    node.master(make_snapshot(3));
    CHECK(node.cluster.view().tasks().size() == 3);
    CHECK_FALSE(written("t1"));
  }
  SUBCASE("its id is used again in a slice of a snapshot") {
    node.master(in_slices(make_snapshot(3), 3));
    CHECK(node.cluster.view().tasks().size() == 3);
    CHECK_FALSE(written("t1"));
  }
  SUBCASE("its framework is torn down") {
    Observation torn_down;
    torn_down.frameworks_gone = {FrameworkId{"f1"}};
    node.master(torn_down);
    CHECK(node.cluster.view().tasks().empty());
  }
  SUBCASE("a restart remembers it") {
    Alone again;
    REQUIRE(again.cluster.restore(node.cluster.save(), again.now, again.wall()).has_value());
    CHECK(again.cluster.view().tasks().size() == 2);
    again.master(make_snapshot(1));
    CHECK(again.cluster.view().task(key("t1")) == nullptr);
    CHECK(again.cluster.save() == again.cluster.save());
  }
}

TEST_CASE("the others are told an end as a record of the task, and versions before pass it over") {
  ClusterOptions replicated;
  replicated.replicated = true;
  Cluster publisher{replicated};
  Cluster follower{replicated};
  std::vector<RecordWrite> told{
      {{ShardKind::agent_tasks, AgentId{"a1"}}, speaker_key(), *encode(SpeakerRecord{"n", false})}};
  for (const Task& task : make_snapshot(2).tasks) {
    told.push_back(task_write(ShardKind::agent_tasks, task));
  }
  publisher.replicate(told, kStart);
  follower.replicate(told, kStart);
  publisher.lead();
  const auto observe = [&](const Observation& said) {
    publisher.observe(said, kStart, kWall);
    while (publisher.busy()) publisher.advance(100, kStart, kWall);
    const auto writes = publisher.take_writes();
    follower.replicate(writes, kStart);
    return writes;
  };
  observe(make_snapshot(2));
  CHECK(follower.view().tasks().size() == 2);
  const auto writes = observe(gone("t1", GoneReason::terminal));
  CHECK(follower.view().tasks().size() == 1);
  const auto written = std::find_if(writes.begin(), writes.end(), [](const RecordWrite& write) {
    return write.key == record_key(key("t1"));
  });
  REQUIRE(written != writes.end());
  const auto end = decode_task(written->shard, written->key, *written->value);
  REQUIRE(end.has_value());
  CHECK(written->shard.kind == ShardKind::agent);
  CHECK_FALSE(backend_weight(*end));
  // Whoever publishes next finds it, and takes it back when the node has confirmed it.
  follower.lead();
  follower.observe(make_snapshot(1), kStart, kWall);
  while (follower.busy()) follower.advance(100, kStart, kWall);
  CHECK(follower.view().tasks().size() == 1);
  follower.take_writes();
  const RecordWrite over = without_value(task_write(ShardKind::agent_tasks, make_task("t1")));
  follower.replicate({&over, 1}, kStart);
  follower.on_timer(kStart + Editor::kHandOver, kWall);
  CHECK(follower.take_writes().empty());
  follower.on_timer(kStart + 2 * Editor::kHandOver, kWall);
  CHECK(follower.take_writes() ==
        std::vector{without_value(task_write(ShardKind::agent, make_task("t1")))});
  CHECK(follower.view().waiting() == 0);
}

TEST_CASE("a node that cannot ask its agent leaves it to the master, until it can") {
  Alone node{speaking()};
  node.master(make_snapshot(3));
  node.agent(says(3));
  node.pass(20s);
  CHECK(node.cluster.view().told_by(AgentId{"a1"}).size() == 3);
  node.cluster.agent_silent(node.now);
  CHECK(node.cluster.view().tasks().size() == 3);
  CHECK(node.cluster.take_wants_snapshot(node.now));
  node.master(make_snapshot(2));
  CHECK(node.cluster.agent_silent(node.now).empty());
  node.pass(30s);
  CHECK(node.cluster.view().tasks().size() == 2);
  CHECK(node.cluster.view().told_by(AgentId{"a1"}).empty());
  CHECK(node.cluster.view().speakers().empty());
  node.agent(says(3));
  node.pass(20s);
  CHECK(node.cluster.view().told_by(AgentId{"a1"}).size() == 3);
}

TEST_CASE("what a node said in an earlier life it takes back, too, if its agent does not answer") {
  ClusterOptions options = speaking();
  options.replicated = true;
  const ShardId shard{ShardKind::agent_tasks, AgentId{"a1"}};
  const RecordWrite speaker{shard, speaker_key(), *encode(SpeakerRecord{"n", false})};
  const RecordWrite resigned{shard, speaker_key(), *encode(SpeakerRecord{"n", true})};
  for (const bool heard_first : {true, false}) {
    CAPTURE(heard_first);
    Cluster node{options};
    node.set_self(NodeId{"n"}, {});
    if (heard_first) node.replicate({&speaker, 1}, kStart);
    CHECK(node.take_own().empty());
    node.agent_silent(kStart);
    if (!heard_first) node.replicate({&speaker, 1}, kStart);
    const OwnShards own = node.take_own();
    CHECK(own.take == std::vector{shard});
    CHECK(own.writes == std::vector{resigned});
    CHECK(own.leave == std::vector{shard});
  }
}

TEST_CASE("a VIP of told tasks has an address, and keeps it through the handing over") {
  Alone node;
  node.master(make_snapshot(2));
  const auto before = node.cluster.view().vips().at(VipName{"web.marathon"});
  node.agent(says(2));
  node.pass(20s);
  CHECK(*node.cluster.view().vips().at(VipName{"web.marathon"}) == *before);
  CHECK_FALSE(node.cluster.view().vip_records().at(VipName{"web.marathon"}).unused_since_seconds);
  // One that only the agent knows of gets one too.
  Observation more = says(2);
  more.tasks.push_back(make_task("n"));
  more.tasks.back().ports[0].vips = {{VipName{"new.marathon"}, port(80), Protocol::tcp}};
  node.agent(more);
  node.pass(1s);
  CHECK(node.cluster.view().vips().contains(VipName{"new.marathon"}));
}

TEST_CASE("a framework's record stays while an agent runs its tasks, whatever the master lists") {
  Alone node;
  Observation two = make_snapshot(2);
  two.frameworks.push_back(make_framework("f2"));
  node.master(two);
  node.agent(says(2));
  node.pass(20s);
  Observation none = two;
  none.frameworks.clear();
  none.tasks.clear();
  node.master(none);
  CHECK(node.cluster.view().tasks().size() == 2);
  CHECK(node.cluster.view().frameworks().size() == 1);
}

TEST_CASE("an agent is held for the tasks it was told of, and believed when it has few") {
  Alone node;
  Observation all = make_snapshot(0);
  all.agents.push_back(make_agent("a2"));
  node.master(all);
  node.agent(says(20));
  node.pass(20s);
  Observation lost = all;
  lost.agents.erase(lost.agents.begin());  // a1, where all tasks are
  node.master(lost);
  CHECK(node.cluster.view().tasks().size() == 20);
  CHECK(node.cluster.status(node.now).held_agents == 1);
  lost = all;
  lost.agents.pop_back();
  node.master(lost);
  CHECK(node.cluster.view().agents().size() == 1);
  CHECK(node.cluster.view().tasks().size() == 20);
}

TEST_CASE("after Mesos gave an agent up its tasks wait unseen, and are seen with its next word") {
  Alone node;
  node.master(make_snapshot(0));
  node.agent(says(3));
  node.pass(20s);
  Observation removed;
  removed.agents_gone = {AgentId{"a1"}};
  node.master(removed);
  CHECK(node.cluster.view().tasks().empty());
  CHECK(node.cluster.view().waiting() == 3);
  node.master(make_snapshot(0));
  CHECK(node.cluster.view().tasks().size() == 3);
}

TEST_CASE("tasks that the master loses sight of make it be asked anew, once in a while") {
  Alone node;
  node.master(make_snapshot(3));
  node.agent(says(3));
  node.pass(20s);
  CHECK_FALSE(node.cluster.take_wants_snapshot(node.now));
  node.master(gone("t1", GoneReason::lost));
  CHECK(node.cluster.take_wants_snapshot(node.now));
  node.master(gone("t2", GoneReason::lost));
  CHECK_FALSE(node.cluster.take_wants_snapshot(node.now));
  CHECK(node.cluster.take_wants_snapshot(node.now + Cluster::kAskAnew));
  CHECK(node.cluster.view().tasks().size() == 3);
}

TEST_CASE("a state on disk brings back what the agent was told to run") {
  Alone node;
  node.master(make_snapshot(0));
  node.agent(says(30));
  node.pass(20s);
  const auto bytes = node.cluster.save();
  Alone again;
  REQUIRE(again.cluster.restore(bytes, again.now, again.wall()).has_value());
  CHECK(again.cluster.view().tasks().size() == 30);
  again.master(make_snapshot(0));
  CHECK(again.cluster.view().tasks().size() == 30);
  again.agent(says(5));  // the other tasks have since terminated
  CHECK(again.cluster.view().tasks().size() == 5);
  CHECK(again.cluster.status(again.now).own_held == 0);
  // Or nobody asks the agent any more: then the master's word is the last.
  Alone other;
  REQUIRE(other.cluster.restore(bytes, other.now, other.wall()).has_value());
  other.master(make_snapshot(3));
  other.pass(20s);
  CHECK(other.cluster.view().tasks().size() == 3);
  CHECK(other.cluster.view().told_by(AgentId{"a1"}).empty());
  // But not while that recovers, and does not know of them.
  Alone late;
  REQUIRE(late.cluster.restore(bytes, late.now, late.wall()).has_value());
  Observation none = make_snapshot(0);
  none.recovering = true;
  late.master(none);
  late.pass(20s);
  CHECK(late.cluster.view().tasks().size() == 30);
}

TEST_CASE("what is on disk of an agent stays while its shard arrives, in whatever order") {
  Alone node;
  node.master(make_snapshot(0));
  node.agent(says(3));
  const auto bytes = node.cluster.save();
  ClusterOptions replicated;
  replicated.replicated = true;
  const ShardId shard{ShardKind::agent_tasks, AgentId{"a1"}};
  const RecordWrite speaker{shard, speaker_key(), *encode(SpeakerRecord{"n", false})};
  std::vector<RecordWrite> tasks;
  for (int i = 0; i < 2; ++i) {
    tasks.push_back(task_write(ShardKind::agent_tasks, make_task("t" + std::to_string(i))));
  }
  for (const bool one_batch : {true, false}) {
    CAPTURE(one_batch);
    Cluster follower{replicated};
    REQUIRE(follower.restore(bytes, kStart, kWall).has_value());
    std::vector<RecordWrite> writes{speaker};
    if (one_batch) {
      writes.insert(writes.end(), tasks.begin(), tasks.end());
      follower.replicate(writes, kStart);
    } else {
      follower.replicate(writes, kStart);
      CHECK(follower.view().tasks().size() == 3);
      follower.replicate(tasks, kStart + 100ms);
    }
    CHECK(follower.view().tasks().size() == 3);
    REQUIRE(follower.next_deadline());
    follower.on_timer(kStart + Cluster::kDropUnconfirmed, kWall);
    CHECK(follower.view().tasks().size() == 2);  // and what its node does not know goes
  }
}

TEST_CASE("a node that lost its id, and leaves its agent to the master, takes back what it said") {
  const std::vector<RecordWrite> agent{
      {{ShardKind::agent, AgentId{"a1"}}, record_key(AgentId{"a1"}), *encode(make_agent("a1"))}};
  const ShardId shard{ShardKind::agent_tasks, AgentId{"a1"}};
  const std::vector<RecordWrite> speaker{
      {shard, speaker_key(), *encode(SpeakerRecord{"former", false})}};
  for (const bool agent_first : {false, true}) {
    for (const bool beside : {false, true}) {
      CAPTURE(agent_first);
      CAPTURE(beside);
      ClusterOptions replicated;
      replicated.replicated = true;
      Cluster node{replicated};
      node.set_self(NodeId{"new"}, Endpoint{ip(beside ? "10.0.0.1" : "10.0.0.2"), port(5051)});
      node.replicate(agent_first ? agent : speaker, kStart);
      node.replicate(agent_first ? speaker : agent, kStart);
      const OwnShards own = node.take_own();
      CHECK(own.empty() != beside);
      CHECK(node.view().speakers().at(AgentId{"a1"}).resigned == beside);
      if (beside) CHECK(own.take == std::vector{shard});
    }
  }
}

TEST_CASE("an agent given back to the master stays while a snapshot begun before is worked off") {
  ClusterOptions replicated;
  replicated.replicated = true;
  Cluster node{replicated};
  TimePoint now = kStart;
  const auto pass = [&](Duration time) {
    for (const TimePoint end = now + time; now < end; now += 1s) node.on_timer(now, kWall);
  };
  const auto observe = [&](auto halfway) {
    node.begin(std::make_shared<Observation>(make_snapshot(30)), now, kWall);
    node.advance(10, now, kWall);
    halfway();
    while (node.busy()) node.advance(10, now, kWall);
  };
  const ShardId shard{ShardKind::agent_tasks, AgentId{"a1"}};
  std::vector<RecordWrite> told;
  for (const Task& task : make_snapshot(30).tasks) {
    told.push_back(task_write(ShardKind::agent_tasks, task));
  }
  told.push_back({shard, speaker_key(), *encode(SpeakerRecord{"n", false})});
  node.replicate(told, now);
  node.lead();
  observe([] {});
  pass(20s);
  REQUIRE(node.view().told_by(AgentId{"a1"}).size() == 30);

  const RecordWrite resigned{shard, speaker_key(), *encode(SpeakerRecord{"n", true})};
  observe([&] { node.replicate({&resigned, 1}, now); });
  pass(30s);
  CHECK(node.view().tasks().size() == 30);
  observe([] {});  // what the master was asked anew for
  pass(30s);
  CHECK(node.view().tasks().size() == 30);
  CHECK(node.view().speakers().empty());
}

TEST_SUITE_END();
