#include "daemon/state/changes.hpp"

#include <map>

#include <doctest/doctest.h>

#include "tests/unit/daemon/message_checks.hpp"

namespace muster::daemon {
namespace {

using WallTime = RecentChanges::WallTime;

Task web(int number, TaskState state, Health health) {
  Task task;
  task.id = TaskId{"web." + std::to_string(number)};
  task.framework_id = FrameworkId{"f"};
  task.framework_name = "marathon";
  task.name = "web";
  task.state = state;
  task.health = health;
  TaskPort port{.name = "http",
                .protocol = "tcp",
                .number = *Port::from(31000),
                .container_port = {},
                .endpoints = {},
                .vips = {}};
  port.endpoints = {*Endpoint::parse("10.0.0." + std::to_string(1 + number % 200) + ":31000")};
  port.vips = {{VipName{"web.marathon"}, *Port::from(80), Protocol::tcp}};
  task.ports = {port};
  return task;
}

Change<Task> change(std::optional<Task> before, std::optional<Task> after) {
  const auto shared = [](std::optional<Task>& task) {
    return task ? std::make_shared<const Task>(std::move(*task)) : nullptr;
  };
  return {shared(before), shared(after)};
}

std::vector<std::string> said(const std::vector<Change<Task>>& tasks) {
  RecentChanges changes;
  ClusterDelta delta;
  delta.tasks = tasks;
  changes.note(delta, WallTime{});
  std::vector<std::string> out;
  for (const auto& row : changes.all()) out.push_back(row.what + " | " + row.text);
  return out;
}

TEST_CASE("recent changes: each way of a backend is said in words") {
  const auto running = [](Health health) { return web(0, TaskState::running, health); };
  Task unreached = running(Health::healthy);
  unreached.host_down = true;
  struct Row {
    std::string what;
    Change<Task> change;
    std::string kind;
  };
  CHECK(said({change(running(Health::healthy), running(Health::healthy))}).empty());
  const std::vector<Row> rows{

      {"comes", change({}, running(Health::unchecked)), "joined"},
      {"goes", change(running(Health::healthy), {}), "left"},
      {"waits", change({}, running(Health::pending)), "draining"},
      {"becomes healthy", change(running(Health::pending), running(Health::healthy)), "back"},
      {"falls ill", change(running(Health::healthy), running(Health::unhealthy)), "draining"},
      {"its host dies", change(running(Health::healthy), unreached), "left"},
      {"and is back", change(unreached, running(Health::healthy)), "joined"},
      {"is killed", change(running(Health::healthy), web(0, TaskState::killing, Health::healthy)),
       "draining"},
  };
  std::map<std::string, std::set<std::string>> lines_by_kind;
  for (const Row& row : rows) {
    CAPTURE(row.what);
    const auto lines = said({row.change});
    REQUIRE(lines.size() == 1);
    CHECK(lines.front().starts_with(row.kind + " | web.marathon:80/tcp: 10.0.0.1:31000 "));
    lines_by_kind[row.kind].insert(lines.front());
  }
  // Changes of the same kind with different causes have different descriptions.
  CHECK(lines_by_kind["draining"].size() == 3);
  CHECK(lines_by_kind["left"].size() == 2);
}

TEST_CASE("recent changes: a pending task may have failed a check, also before a restart") {
  const Task serving = web(0, TaskState::running, Health::unchecked);
  Task pending = serving;
  pending.health_by_marathon = Health::pending;
  CHECK(said({change({}, pending)})
            .at(0)
            .ends_with("not in service: waiting for a successful health check"));
  CHECK(said({change(serving, pending)})
            .at(0)
            .ends_with("draining: waiting for a successful health check"));
}

TEST_CASE("recent changes: a task without a VIP is said to run and to end") {
  Task batch = web(0, TaskState::running, Health::unchecked);
  batch.ports.clear();
  const auto started = said({change({}, batch)});
  const auto stopped = said({change(batch, {})});
  for (const auto& lines : {started, stopped}) {
    REQUIRE(lines.size() == 1);
    testing::check_mentions(lines.front(), {"other | ", "/web"});
  }
  CHECK(started != stopped);
}

TEST_CASE(
    "recent changes: masses are one line, that grows while they come, and memory is bounded") {
  RecentChanges each;
  ClusterDelta many;
  const auto add_until = [&many](std::size_t count) {
    while (many.tasks.size() < count) {
      const int i = static_cast<int>(many.tasks.size());
      many.tasks.push_back(change({}, web(i, TaskState::running, Health::healthy)));
    }
  };
  add_until(20);
  each.note(many, WallTime{});
  CHECK(each.all().size() == 20);
  add_until(21);
  RecentChanges changes;
  changes.note(many, WallTime{});
  CHECK(changes.all().size() == 1);
  changes = {};
  add_until(500);
  changes.note(many, WallTime{});
  changes.note(many, WallTime{} + std::chrono::seconds{1});
  REQUIRE(changes.all().size() == 1);
  testing::check_mentions(changes.all().front().text, {"1000 ", " 0 "});
  changes.note(many, WallTime{} + std::chrono::seconds{60});
  CHECK(changes.all().size() == 2);

  changes = {};
  for (std::size_t i = 0; i < 200; ++i) changes.note("other", "x", WallTime{});
  const auto first = changes.all().back().id;
  CHECK(changes.all().size() == 200);
  changes.note("other", "x", WallTime{});
  CHECK(changes.all().size() == 200);
  CHECK(changes.all().back().id == first + 1);
  CHECK(changes.all().front().id > changes.all().back().id);
}

TEST_CASE("recent changes: who has seen some knows what is new after a restart") {
  const auto first_id = [](std::chrono::seconds at) {
    RecentChanges changes;
    for (int i = 0; i < 100; ++i) changes.note("other", "x", WallTime{at});
    return std::pair{changes.all().back().id, changes.all().front().id};
  };
  const auto before = first_id(std::chrono::seconds{1000});
  const auto after = first_id(std::chrono::seconds{1001});
  CHECK(before.first < before.second);
  CHECK(before.second < after.first);
}

TEST_CASE("recent changes: nodes are told of one by one, but for a mass of them") {
  RecentChanges changes;
  changes.note_members({"node a joined", "node b stopped"}, WallTime{});
  REQUIRE(changes.all().size() == 2);
  CHECK(changes.all().front().text == "node b stopped");
  changes.note_members(std::vector<std::string>(500, "node c joined"), WallTime{});
  REQUIRE(changes.all().size() == 3);
  CHECK(changes.all().front().text.starts_with("500 "));
}

TEST_CASE("recent changes: long text is cut between characters") {
  RecentChanges changes;
  std::string text(RecentChanges::kMaxText - 1, 'a');
  changes.note("other", text + "ä", WallTime{});
  CHECK(changes.all().front().text == text);
}

TEST_CASE("recent changes: of long names the beginning is told, and all of what happened") {
  RecentChanges changes;
  ClusterDelta delta;
  Agent agent{};
  agent.hostname = std::string(300, 'n');
  delta.agents = {{nullptr, std::make_shared<const Agent>(std::move(agent))}};
  changes.note(delta, WallTime{});
  REQUIRE(changes.all().size() == 1);
  // The name is truncated to 100 bytes, and the description continues after it.
  testing::check_mentions(changes.all().front().text, {' ' + std::string(100, 'n') + "… "});
}

}  // namespace
}  // namespace muster::daemon
