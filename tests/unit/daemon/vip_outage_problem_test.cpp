#include <chrono>
#include <memory>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "daemon/health/health.hpp"
#include "daemon/health/unserved_vips.hpp"
#include "tests/support/lb_samples.hpp"

namespace muster::daemon {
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
    vips.note(delta, at_second(second));
  };
  change({nullptr, web_task("1", true)}, 0);
  change({nullptr, web_task("2", false)}, 0);
  CHECK(vips.look(at_second(1000)).count == 0);
  change({web_task("2", false), web_task("2", true)}, 1000);
  CHECK(vips.look(at_second(1029)).count == 0);
  CHECK(vips.look(at_second(1030)).names == std::vector<std::string>{"web.marathon:80"});
  CHECK(vips.look(at_second(1030), {{"web.marathon:80", at_second(0)}}).count == 1);
  change({web_task("1", true), web_task("1", false)}, 1040);
  CHECK(vips.look(at_second(1040)).count == 0);
}

TEST_CASE("a VIP is not reported while only the Mesos agent of its task is unreachable") {
  UnservedVips vips;
  const auto task = web_task("1", true);
  ClusterDelta delta;
  delta.tasks = {{nullptr, task}};
  vips.note(delta, at_second(0));
  CHECK(vips.look(at_second(1000), {}, {task->agent_id}).count == 0);
  CHECK(vips.look(at_second(1029)).count == 0);  // the host has died, too
  CHECK(vips.look(at_second(1030)).count == 1);
}

TEST_CASE("failing connections are reported only after a task has had time to open its port") {
  UnservedVips vips;
  const UnservedVips::ConnectionOutages outages{{"db.external:5432", at_second(0)}};
  CHECK(vips.look(at_second(29), outages).count == 0);
  CHECK(vips.look(at_second(30), outages).names == std::vector<std::string>{"db.external:5432"});
  CHECK(vips.look(at_second(31)).count == 0);
}

TEST_CASE("a master that hides its tasks from the credentials is not recovering") {
  cluster::Cluster::Status cluster;
  cluster.recovering = true;
  mesos::Observer::Status master;
  CHECK(is_recovering(cluster, &master));
  master.blind = true;
  CHECK_FALSE(is_recovering(cluster, &master));
}

}  // namespace
}  // namespace muster::daemon
