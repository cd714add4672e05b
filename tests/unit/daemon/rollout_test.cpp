// Tests the selection of tasks and VIPs by name, and the conditions for a complete deployment.

#include "daemon/queries/rollout.hpp"

#include <set>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "base/app_name.hpp"
#include "base/rng.hpp"
#include "base/vip_query.hpp"
#include "daemon/lb/listings.hpp"
#include "tests/support/seeds.hpp"
#include "tests/unit/daemon/message_checks.hpp"

using namespace muster;
using namespace muster::daemon;

namespace {

std::shared_ptr<const Task> task(const std::string& id, TaskState state = TaskState::running,
                                 Health health = Health::unchecked) {
  Task out;
  out.id = TaskId{id};
  out.name = id.substr(0, id.find('.'));
  out.state = state;
  out.health = health;
  return std::make_shared<const Task>(std::move(out));
}

const std::string kUuid = "01cffedd-61b2-11e6-9ba0-70b3d5800001";

std::shared_ptr<const Task> running(const std::string& id, bool host_down = false) {
  Task task;
  task.id = TaskId{id};
  task.state = TaskState::running;
  task.host_down = host_down;
  return std::make_shared<const Task>(std::move(task));
}

}  // namespace

TEST_CASE("an app is selected by Marathon ID or task name") {
  const std::vector<std::pair<std::string, std::string>> tasks{
      {"api.instance-" + kUuid + "._app.1", "api"},
      {"shop.instance-" + kUuid + ".api.1", "api"},
      {"shop.instance-" + kUuid + ".cache.1", "cache"},
      {"data_redis." + kUuid + ".4", "redis.data"},
      {"broker-7", "Kafka"},
      {"api-v2." + kUuid, "api-v2"}};
  const std::vector<std::pair<std::string, std::string>> rows{
      {"api", "0"},        {"/api", "0"},       {" /API/ ", "0"},     {"/shop", "12"},
      {"cache", "2"},      {"/cache", ""},      {"/data/redis", "3"}, {"data/redis", "3"},
      {"data_redis", "3"}, {"redis.data", "3"}, {"/data", ""},        {"kafka", "4"},
      {"ap", ""},          {"/", ""},           {"", "012345"}};
  for (const auto& row : rows) {
    CAPTURE(row.first);
    AppName name{row.first};
    for (const auto& task : tasks) name.note(TaskId{task.first});
    std::string selected;
    for (std::size_t i = 0; i < tasks.size(); ++i) {
      if (name.matches(TaskId{tasks[i].first}, tasks[i].second)) selected += std::to_string(i);
    }
    CHECK(selected == row.second);
  }
}

TEST_CASE("a VIP is selected by name, label or address") {
  using Match = VipQuery::Match;
  const auto named = [](const char* text) {
    return VipQuery::parse(text).match("shopweb.marathon", "80", "tcp");
  };
  for (const char* text : {"shopweb.marathon", "ShopWeb.Marathon:80/TCP", " shopweb.marathon:80 ",
                           "shopweb.marathon.L4LB.thisdcos.directory.:80"}) {
    CHECK_MESSAGE(named(text) == Match::exact, text);
  }
  CHECK(named("/shop/web:80") == Match::without_framework);
  for (const char* text : {"shopweb:8", "shopweb:80/udp", "shop", ":80", "/"}) {
    CHECK_MESSAGE(named(text) == Match::none, text);
  }
  CHECK(VipQuery::parse("[FD01:0::77]:80").match("fd01::77", "80", "tcp") == Match::exact);
  CHECK(VipQuery::parse("fd01::77:80").match("fd01::77", "80", "tcp") == Match::exact);
  CHECK(VipQuery::parse("10.1.2").match("10.1.2.3", "80", "tcp") == Match::none);
}

TEST_CASE("any text is a valid app name and VIP query, and selects a task of that name") {
  muster::testing::for_each_seed(500, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Rng rng{seed};
    constexpr std::string_view kAlphabet = "aB1/.:[]_- ";
    std::string text;
    for (std::uint64_t left = rng.below(8); left > 0; --left)
      text += kAlphabet[rng.below(kAlphabet.size())];
    const VipQuery query = VipQuery::parse(text);
    CHECK(query.match(query.host, query.port, query.protocol) == VipQuery::Match::exact);
    const std::string name = 'x' + text + 'y';
    CHECK(AppName{name}.matches(TaskId{text}, name));
  });
}

TEST_CASE("a task's creation time comes from the UUID in a Marathon task ID") {
  const auto made_at = [](const char* id) { return describe_task(*task(id)).made_at; };
  CHECK(made_at("calico.01cffedd-61b2-11e6-9ba0-70b3d5800001") == 1471132784);
  CHECK(made_at("a-b.instance-2cb50f32-3df0-11ea-a2b1-0242ac110002._app.3") == 1579791233);
  for (const char* const other :
       {"web.instance-7f9c2f0e-2b6f-4f0a-9d1b-3c1d2e4f5a6b._app.1", "web-1", "", "-",
        "shop_old.9f1c2a7b-55d0-1fa1-07bc-6a1f0c2d9e44.0", "a-b-c-d-e",
        "01cffedd-61b2-11e6-9ba0-70b3d58000", "01cffedd-61b2-11e6-9ba0-70b3d580000x"}) {
    CAPTURE(other);
    CHECK_FALSE(made_at(other).has_value());
  }
}

TEST_CASE("a deployment is complete when all tasks are ready, and otherwise has a reason") {
  const std::string old_id = "web.01cffedd-61b2-11e6-9ba0-70b3d5800001";
  const cluster::StartTimes times;
  const auto since = [&times](std::int64_t time) {
    return RolloutGoal{.since = time, .start_times = &times};
  };
  CHECK(unfinished_reason({task("web.1")}, "web", {}).empty());
  testing::check_mentions(unfinished_reason({}, "web", {}), {"web"});
  CHECK(unfinished_reason({}, "web", {.instances = 0}).empty());
  testing::check_mentions(unfinished_reason({task("web.1")}, "web", {.instances = 2}),
                          {"web", " 1 ", " 2"});
  testing::check_mentions(
      unfinished_reason({task("web.1"), task("web.2", TaskState::staging)}, "web", {}),
      {"web.2", "1 of 2"});
  testing::check_mentions(unfinished_reason({task("web.1", TaskState::running, Health::pending),
                                             task("web.2", TaskState::killing)},
                                            "web", {}),
                          {"web.1", "2 of 2"});
  CHECK(unfinished_reason({task(old_id)}, "web", since(1471132786)).empty());  // clock skew
  const std::string too_old = unfinished_reason({task(old_id)}, "web", since(1471132787));
  testing::check_mentions(too_old, {"/v2/queue"});
  REQUIRE(too_old.contains(old_id));

  const auto unready = task("web.01cffedd-61b2-11e9-9ba0-70b3d5800001", TaskState::staging);
  CHECK(unfinished_reason({task(old_id), unready}, "web", since(1471132787))
            .starts_with(unready->id.str()));

  // Each cause has a distinct reason after the task ID.
  std::set<std::string> reasons{too_old.substr(too_old.find(old_id) + old_id.size())};
  for (const auto& blocked :
       {task("web.1"), task("web.1", TaskState::staging), task("web.1", TaskState::killing),
        task("web.1", TaskState::running, Health::pending),
        task("web.1", TaskState::running, Health::unhealthy)}) {
    const std::string reason = unfinished_reason({blocked}, "web", since(1));
    REQUIRE(reason.starts_with("web.1"));
    CHECK(reasons.insert(reason.substr(blocked->id.str().size())).second);
  }
}

TEST_CASE("the digest changes with any task") {
  const std::string first = digest_of({task("web.1"), task("web.2")});
  CHECK(first == digest_of({task("web.1"), task("web.2")}));
  CHECK(first != digest_of({task("web.1")}));
  CHECK(first != digest_of({task("web.1"), task("web.2", TaskState::killing)}));
  CHECK(first != digest_of({task("web.1"), task("web.2", TaskState::running, Health::healthy)}));
}

TEST_CASE("a deployment needs Marathon's number of instances unless another is given") {
  const AppTasks one{running("web.1")};
  CHECK_FALSE(unfinished_reason(one, "web", {.configured_instances = 3}).empty());
  CHECK(unfinished_reason(one, "web", {.configured_instances = 1}).empty());
  CHECK(unfinished_reason(one, "web", {.instances = 1, .configured_instances = 3}).empty());
}

TEST_CASE("a task on an unreachable agent neither blocks nor completes a deployment") {
  const AppTasks replaced = counted_tasks({running("db.1", true), running("db.2")});
  CHECK(unfinished_reason(replaced, "db", {.instances = 1}).empty());
  CHECK_FALSE(unfinished_reason(replaced, "db", {.instances = 2}).empty());
  CHECK(unfinished_reason(counted_tasks({running("db.1", true)}), "db", {}).starts_with("db.1 "));
}

TEST_CASE("a replaced task does not prevent a deployment of no instances") {
  Task replaced = *running("db.1", true);
  CHECK(counted_tasks({std::make_shared<const Task>(replaced)}, 0).size() == 1);
  replaced.exclusion = Exclusion::replaced;
  CHECK(counted_tasks({std::make_shared<const Task>(replaced)}, 0).empty());
}
