#include "base/marathon_id.hpp"

#include <algorithm>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "base/app_name.hpp"
#include "base/rng.hpp"
#include "base/task_identity.hpp"

using namespace muster;

namespace {

const std::string kUuid = "f2c1f1a2-5b1e-11e9-8647-d663bd873d93";
constexpr std::int64_t kUuidMs = 1'554'852'409'145;
const std::string kOtherUuid = "85b4fea6-b53e-11e6-9ed1-005056b30b80";

/// Returns a valid name of words that also occur in task IDs, joined by any of `separators`.
std::string random_name(Rng& rng, std::string_view separators) {
  const std::vector<std::string> words{
      "web", "instance", "marathon", "7", kOtherUuid, "instance-" + kOtherUuid, "instance-manager"};
  std::string name = words[rng.below(words.size())];
  for (auto left = rng.below(4); left > 0; --left) {
    name += separators[rng.below(separators.size())] + words[rng.below(words.size())];
  }
  return name;
}

}  // namespace

TEST_CASE("the names of apps, pods and containers do not affect how a task ID is parsed") {
  Rng rng{75};
  for (int round = 0; round < 5000; ++round) {
    const std::string app = '/' + random_name(rng, "-./");
    const std::string container = rng.below(2) == 0 ? "" : random_name(rng, "-");
    const std::uint64_t counter = 1 + rng.below(3);
    const std::string task =
        task_prefix(app) + ".instance-" + kUuid + '.' + (container.empty() ? "_app" : container);
    const TaskId id{task + '.' + std::to_string(counter)};
    CAPTURE(id.str());
    REQUIRE(task_prefix(id) == task_prefix(app));
    REQUIRE(app_id_of(id, "name", "") == (container.empty() ? app : app + '/' + container));
    REQUIRE(is_pod_task(id) == !container.empty());
    REQUIRE(is_restarted_task(id) == (counter > 1));
    REQUIRE(uuid_time_ms(id) == kUuidMs);
    REQUIRE(incarnation_of(id).instance == task);
    REQUIRE(incarnation_of(id).number == counter);
  }
}

TEST_CASE("the task IDs of earlier Marathon versions are parsed") {
  struct Row {
    std::string id;
    std::string path;
    std::string container;
    std::uint64_t counter;
  };
  const std::vector<Row> rows{
      {"a.instance-b." + kUuid, "a.instance-b", "", 0},
      {"tenant-" + kOtherUuid + '.' + kUuid + ".4", "tenant-" + kOtherUuid, "", 4},
      {"web.marathon-" + kUuid, "web", "", 0},
      {"store.instance-" + kUuid + ".instance-manager", "store", "instance-manager", 0},
      {"store.instance-" + kUuid + ".7", "store", "7", 0},
  };
  for (const Row& row : rows) {
    CAPTURE(row.id);
    const TaskId id{row.id};
    const MarathonId parts = parse_marathon_id(id).value_or(MarathonId{});
    CHECK(parts.path == row.path);
    CHECK(parts.uuid == kUuid);
    CHECK(parts.container == row.container);
    CHECK(parts.counter.value_or(0) == row.counter);
  }
}
