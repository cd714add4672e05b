// The label MUSTER_SINGLE, and the start time of tasks.

#include <cstdint>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "base/marathon_id.hpp"
#include "base/rng.hpp"
#include "cluster_text.hpp"
#include "mesos/core/snapshot.hpp"

using namespace muster;
using namespace muster::mesos;
using namespace muster::mesos::testing;

namespace {

constexpr const char* kTimeUuid = "f2c1f1a2-5b1e-11e9-8647-d663bd873d93";
constexpr std::int64_t kTimeUuidMs = 1'554'852'409'145;

}  // namespace

TEST_CASE("MUSTER_SINGLE accepts the usual spellings and reports other values") {
  struct Row {
    std::string key;
    std::string value;
    bool single;
    std::size_t problems;
  };
  const std::vector<Row> rows{
      {"MUSTER_SINGLE", "true", true, 0},
      {"muster_single ", " True\\r\\n", true, 0},
      {"org.apache.aurora.metadata.MUSTER_SINGLE", "1", true, 0},
      {"MUSTER_SINGLE", "YES", true, 0},
      {"MUSTER_SINGLE", "false", false, 0},
      {"MUSTER_SINGLES", "true", false, 1},  // a hint for the misspelling
      {"MUSTER_SINGLETON", "true", false, 0},
      {"MUSTER_SINGLE", "ture", false, 1},
      {"MUSTER_SINGLE", "", false, 1},
  };
  for (const Row& row : rows) {
    const std::string label = R"({"key":")" + row.key + R"(","value":")" + row.value + R"("})";
    CAPTURE(label);
    const auto snapshot = parse_state(state_v0(task_v0({.labels = label})));
    REQUIRE(snapshot.has_value());
    CHECK(snapshot->observation.tasks.at(0).single == row.single);
    CHECK(snapshot->problems.kept().size() == row.problems);
  }
}

TEST_CASE("the start time of a task does not move with its health updates") {
  const std::string running = R"({"state":"TASK_RUNNING","timestamp":2.5)";
  const std::string starting = R"({"state":"TASK_STARTING","timestamp":1.25},)";
  const std::string instance = std::string{"web.instance-"} + kTimeUuid + "._app.";
  struct Row {
    std::string id;
    bool has_starting_status;
    std::int64_t started_ms;
  };
  const std::vector<Row> rows{
      {instance + "1", true, kTimeUuidMs},
      {instance + "1", false, kTimeUuidMs},
      {std::string{"web."} + kTimeUuid, false, kTimeUuidMs},
      {instance + "2", false, 2500},  // The UUID dates from the first incarnation.
      {std::string{"web."} + kTimeUuid + ".4", false, 2500},
      {instance + "2", true, 1250},
      {"web-1", false, 2500},
      {"web-1", true, 1250},
      {std::string{"other."} + kTimeUuid, false, 2500},  // A task cannot run before its creation.
      {"shop_old.9f1c2a7b-55d0-1fa1-07bc-6a1f0c2d9e44.0", true,
       1250},  // mesos-compose: random bits
  };
  for (const Row& row : rows) {
    CAPTURE(row.id);
    std::string task = task_v0({.id = row.id});
    if (row.has_starting_status) task.insert(task.find(running), starting);
    const auto snapshot = parse_state(state_v0(task));
    REQUIRE(snapshot.has_value());
    CHECK(snapshot->observation.tasks.at(0).started_ms == row.started_ms);
  }
}

TEST_CASE("an arbitrary task ID splits into a prefix of itself and its incarnation") {
  Rng rng{43};
  const std::vector<std::string> parts{"web", ".", "-", ".instance-", kTimeUuid, "._app", "7", "0"};
  for (int round = 0; round < 5000; ++round) {
    std::string text;
    for (auto left = rng.below(8); left > 0; --left) text += parts[rng.below(parts.size())];
    CAPTURE(text);
    const TaskId id{text};
    const Incarnation incarnation = incarnation_of(id);
    REQUIRE(text.starts_with(incarnation.instance));
    if (incarnation.number != 0) REQUIRE(text.ends_with(std::to_string(incarnation.number)));
    REQUIRE(uuid_time_ms(id).has_value() == (text.contains(kTimeUuid)));
  }
}
