#include "lb/core/unserved_vips.hpp"

#include <chrono>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "tests/support/lb_samples.hpp"

namespace muster::lb {
namespace {

TimePoint at_second(int second) {
  return TimePoint{} + std::chrono::hours{1} + std::chrono::seconds{second};
}

std::shared_ptr<const Task> web_task(const std::string& id, bool host_down) {
  Task task = testing::task(id, {testing::named("web.marathon", 80)}, {"10.0.0.2:8080"});
  task.host_down = host_down;
  return std::make_shared<const Task>(std::move(task));
}

TEST_CASE("a VIP is reported while all of its tasks are on dead hosts") {
  UnservedVips vips;
  const auto change = [&vips](Change<Task> task, int second) {
    ClusterDelta delta;
    delta.tasks = {std::move(task)};
    vips.apply(delta, at_second(second));
  };
  change({nullptr, web_task("1", true)}, 0);
  change({nullptr, web_task("2", false)}, 0);
  CHECK(vips.check(at_second(1000)).count == 0);
  change({web_task("2", false), web_task("2", true)}, 1000);
  CHECK(vips.check(at_second(1029)).count == 0);
  CHECK(vips.check(at_second(1030)).names == std::vector<std::string>{"web.marathon:80"});
  CHECK(vips.check(at_second(1030), {{"web.marathon:80", at_second(0)}}).count == 1);
  change({web_task("1", true), web_task("1", false)}, 1040);
  CHECK(vips.check(at_second(1040)).count == 0);
}

TEST_CASE("a VIP is not reported while only the Mesos agent of its task is unreachable") {
  UnservedVips vips;
  const auto task = web_task("1", true);
  ClusterDelta delta;
  delta.tasks = {{nullptr, task}};
  vips.apply(delta, at_second(0));
  CHECK(vips.check(at_second(1000), {}, {task->agent_id}).count == 0);
  CHECK(vips.check(at_second(1029)).count == 0);  // the host has died, too
  CHECK(vips.check(at_second(1030)).count == 1);
}

TEST_CASE("failing connections are reported only after a task has had time to open its port") {
  UnservedVips vips;
  const UnservedVips::ConnectionOutages outages{{"db.external:5432", at_second(0)}};
  CHECK(vips.check(at_second(29), outages).count == 0);
  CHECK(vips.check(at_second(30), outages).names == std::vector<std::string>{"db.external:5432"});
  CHECK(vips.check(at_second(31)).count == 0);
}

std::shared_ptr<const Task> task_with(Health health, TaskState state = TaskState::running) {
  Task out;
  out.state = state;
  out.health = health;
  out.ports = {{.name = "http",
                .protocol = "tcp",
                .number = *Port::from(8080),
                .container_port = {},
                .endpoints = {*Endpoint::parse("10.0.0.2:8080")},
                .vips = {{VipName{"web.marathon"}, *Port::from(80), Protocol::tcp}}}};
  return std::make_shared<const Task>(std::move(out));
}

class SingleTaskVip {
 public:
  /// Replaces the VIP's only task. Null removes it.
  void replace_task(std::shared_ptr<const Task> next, int second) {
    ClusterDelta delta;
    delta.tasks = {{std::exchange(task_, next), next}};
    vips_.apply(delta, at_second(second));
  }
  std::size_t unserved(int second) { return vips_.check(at_second(second)).count; }
  UnservedVips vips_;

 private:
  std::shared_ptr<const Task> task_;
};

TEST_CASE("an outage that began before the daemon started is reported within a minute") {
  SingleTaskVip vip;
  vip.replace_task(task_with(Health::unhealthy), 0);
  vip.vips_.inherit_outages();
  CHECK(vip.unserved(49) == 0);
  CHECK(vip.unserved(50) == 1);
}

TEST_CASE("a VIP without healthy tasks is reported, but not during a deployment") {
  const auto healthy = task_with(Health::healthy);
  const auto unhealthy = task_with(Health::unhealthy);
  const auto pending = task_with(Health::pending);
  const auto staging = task_with(Health::unchecked, TaskState::staging);
  SingleTaskVip vips;
  vips.replace_task(staging, 0);
  vips.replace_task(pending, 100);
  CHECK(vips.unserved(599) == 0);  // a new app may start slowly
  CHECK(vips.unserved(600) == 1);
  CHECK(vips.vips_.check(at_second(600)).names == std::vector<std::string>{"web.marathon:80"});

  vips.replace_task(healthy, 700);
  CHECK(vips.unserved(700) == 0);
  vips.replace_task(unhealthy, 1000);
  CHECK(vips.unserved(1059) == 0);
  CHECK(vips.unserved(1060) == 1);
  vips.replace_task(healthy, 1100);
  CHECK(vips.unserved(1200) == 0);

  vips.replace_task(nullptr, 2000);  // scaled down, and up again
  CHECK(vips.unserved(2100) == 0);
  vips.replace_task(staging, 2110);
  CHECK(vips.unserved(2169) == 0);
  vips.replace_task(healthy, 2169);
  vips.replace_task(nullptr, 3000);  // permanently
  CHECK(vips.unserved(4000) == 0);
}

TEST_CASE("a VIP whose app crashes at every start stays reported between the starts") {
  const auto pending = task_with(Health::pending);
  SingleTaskVip vips;
  vips.replace_task(task_with(Health::healthy), 0);
  vips.replace_task(nullptr, 10);
  for (int start = 20; start < 80; start += 20) {
    vips.replace_task(pending, start);
    vips.replace_task(nullptr, start + 10);
  }
  CHECK(vips.unserved(80) == 0);  // no task declared the VIP for half of that time
  for (int start = 80; start < 140; start += 20) {
    vips.replace_task(pending, start);
    vips.replace_task(nullptr, start + 10);
  }
  CHECK(vips.unserved(140) == 1);
  CHECK(vips.unserved(249) == 1);
  CHECK(vips.unserved(250) == 0);  // the VIP counts as removed
}

}  // namespace
}  // namespace muster::lb
