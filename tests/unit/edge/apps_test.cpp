#include "edge/core/apps.hpp"

#include <deque>
#include <vector>

#include <doctest/doctest.h>

#include "base/delta_queue.hpp"
#include "edge/core/additions.hpp"
#include "edge/core/dns_names.hpp"
#include "tests/unit/edge/cluster_samples.hpp"

using namespace muster;
using namespace muster::edge;
using namespace muster::edge::testing;

namespace {

const Labels kWeb{{"HAPROXY_GROUP", "external"}, {"HAPROXY_0_VHOST", "www.example.org"}};
const AppPort kPort{"/shop/web", 0};

Apps apps_of(Cluster& cluster) {
  Apps apps{{{"external"}}};
  apps.apply(cluster.take());
  return apps;
}

}  // namespace

TEST_CASE("edge apps: tasks with labels are served under the id that Marathon gives their app") {
  Cluster cluster;
  cluster.put(task_of("/shop/web", 1, kWeb));
  cluster.put(task_of("/shop/web", 2, kWeb));
  cluster.put(task_of("/shop/db", 3, {}));
  Labels others = kWeb;
  others["HAPROXY_GROUP"] = "internal";
  cluster.put(task_of("/shop/admin", 4, others));
  const Apps apps = apps_of(cluster);
  REQUIRE(apps.ports().size() == 1);
  CHECK(apps.ports().at(kPort).serving == std::set{at(1, 31000), at(2, 31000)});
  REQUIRE(apps.routes().find("www.example.org", "/") != nullptr);
  CHECK(apps.routes().find("www.example.org", "/")->to == kPort);
}

TEST_CASE("edge apps: a task keeps its labels when a node reports it without labels") {
  Cluster cluster;
  cluster.put(task_of("/shop/web", 1, kWeb));
  Apps apps = apps_of(cluster);
  Task reported = task_of("/shop/web", 1, {});
  reported.edge_labels = {};
  for (const TaskState state : {TaskState::running, TaskState::killing}) {
    reported.state = state;
    cluster.put(reported);
    apps.apply(cluster.take());
    REQUIRE(apps.ports().size() == 1);
    CHECK(apps.ports().at(kPort).instances.size() == 1);
  }
  cluster.erase(reported);
  apps.apply(cluster.take());
  CHECK(apps.ports().empty());
}

TEST_CASE("edge apps: queued deltas that are merged have the same result as separate ones") {
  const Scope scope{.groups = {"external"}, .empty_app_timeout = Duration{60'000}};
  Cluster cluster;
  std::vector<ClusterDelta> deltas;
  for (const TaskState state : {TaskState::staging, TaskState::running, TaskState::killing}) {
    for (unsigned number = 1; number <= 3; ++number) {
      Task task = task_of("/shop/web", number, kWeb);
      task.state = state;
      cluster.put(task);
      deltas.push_back(cluster.take());
    }
  }
  for (unsigned number = 1; number <= 3; ++number) {
    cluster.erase(task_of("/shop/web", number, kWeb));
    deltas.push_back(cluster.take());
  }
  for (std::size_t max_tasks = 1; max_tasks <= deltas.size(); ++max_tasks) {
    CAPTURE(max_tasks);
    std::deque<ClusterDelta> queue;
    for (const ClusterDelta& delta : deltas) enqueue_delta(queue, delta, max_tasks);
    CHECK(queue.size() == (deltas.size() + max_tasks - 1) / max_tasks);
    Apps merged{scope};
    Apps separate{scope};
    auto next = deltas.begin();
    for (const ClusterDelta& delta : queue) {
      merged.apply(delta);
      for (std::size_t i = 0; i < delta.tasks.size(); ++i) separate.apply(*next++);
      CHECK(merged.ports() == separate.ports());
    }
    CHECK(merged.ports().contains(kPort));  // an app without tasks keeps its routes
  }
}

TEST_CASE("edge apps: the best class of instances gets the requests") {
  Cluster cluster;
  Task sick = task_of("/shop/web", 1, kWeb);
  sick.health_by_marathon = Health::unhealthy;
  Task killed = task_of("/shop/web", 2, kWeb);
  killed.state = TaskState::killing;
  Task young = task_of("/shop/web", 3, kWeb);
  young.state = TaskState::staging;
  Task lost = task_of("/shop/web", 4, kWeb);
  lost.host_down = true;
  Task waiting = task_of("/shop/web", 6, kWeb);
  waiting.health_by_marathon = Health::pending;
  for (const Task& task : {sick, young, lost}) cluster.put(task);
  Apps apps = apps_of(cluster);
  // If no other instance remains, the failure detection is more likely to be wrong.
  CHECK(apps.ports().at(kPort).serving == std::set{at(4, 31000)});

  const auto serving_with = [&](const Task& task) {
    cluster.put(task);
    apps.apply(cluster.take());
    return apps.ports().at(kPort).serving;
  };
  CHECK(serving_with(killed) == std::set{at(2, 31000)});
  CHECK(serving_with(waiting) == std::set{at(6, 31000)});
  CHECK(serving_with(task_of("/shop/web", 5, kWeb)) == std::set{at(5, 31000)});
  apps.set_connect_failures({{at(5, 31000), ConnectFailure::refused}});
  CHECK(apps.ports().at(kPort).serving == std::set{at(6, 31000)});
}

TEST_CASE("edge apps: an app without usable instances keeps its route") {
  Cluster cluster;
  Task one = task_of("/shop/web", 1, kWeb);
  cluster.put(one);
  Apps apps = apps_of(cluster);
  one.health = Health::unhealthy;
  cluster.put(one);
  apps.apply(cluster.take());
  CHECK(apps.routes().find("www.example.org", "/")->to.app == "/shop/web");
  CHECK(apps.ports().at(kPort).serving.empty());
  cluster.erase(one);
  apps.apply(cluster.take());
  CHECK_FALSE(apps.ports().contains(kPort));
}

TEST_CASE("edge apps: during a deployment, the labels of the majority of instances apply") {
  Cluster cluster;
  Labels next = kWeb;
  next["HAPROXY_0_VHOST"] = "new.example.org";
  cluster.put(task_of("/shop/web", 1, kWeb));
  cluster.put(task_of("/shop/web", 2, kWeb));
  cluster.put(task_of("/shop/web", 3, next));
  Apps apps = apps_of(cluster);
  CHECK(apps.routes().find("new.example.org", "/") == nullptr);
  CHECK(apps.ports().at(kPort).serving.size() == 3);
  cluster.erase(task_of("/shop/web", 1, kWeb));
  apps.apply(cluster.take());
  // In a tie, every node selects the greater labels.
  CHECK(apps.routes().find("www.example.org", "/") != nullptr);

  Task reported = task_of("/shop/web", 2, kWeb);
  reported.app = Shared{MarathonApp{"/shop/web", {port(10005)}, next}};
  cluster.put(reported);
  reported = task_of("/shop/web", 3, next);
  reported.app = Shared{MarathonApp{"/shop/web", {port(10005)}, next}};
  cluster.put(reported);
  apps.apply(cluster.take());
  CHECK(apps.routes().find("new.example.org", "/") != nullptr);
  CHECK(apps.ports().at(kPort).rules.port == port(10005));
}

TEST_CASE("edge apps: an app and its next version share a backend") {
  Cluster cluster;
  const auto version = [](std::string started) {
    Labels labels = kWeb;
    labels["HAPROXY_DEPLOYMENT_GROUP"] = "web";
    labels["HAPROXY_DEPLOYMENT_STARTED_AT"] = std::move(started);
    labels["HAPROXY_DEPLOYMENT_TARGET_INSTANCES"] = "2";
    return labels;
  };
  for (const unsigned i : {1U, 2U}) cluster.put(task_of("/web-blue", i, version("2026-01-01")));
  Apps apps = apps_of(cluster);
  cluster.put(task_of("/web-green", 3, version("2026-02-01")));
  apps.apply(cluster.take());
  REQUIRE(apps.ports().size() == 1);
  const auto& served = apps.ports().at({"/web", 0});
  CHECK(served.instances.size() == 3);
  CHECK(served.serving == std::set{at(2, 31000), at(3, 31000)});
}

TEST_CASE("edge apps: frameworks may share an app ID, and a pod's containers are separate") {
  Cluster cluster;
  cluster.put(task_of("/shop/web", 1, kWeb));
  Task other = task_of("/shop/web", 2, kWeb);
  other.framework_id = FrameworkId{"marathon-2"};
  other.framework_name = "marathon-user";
  cluster.put(other);
  Task container = task_of("/pod", 3, kWeb);
  container.id = TaskId{"pod.instance-00000000-0000-0000-0000-000000000003.nginx"};
  cluster.put(container);
  Task compose = task_of("/x", 4, kWeb);
  compose.id = TaskId{"4711"};
  compose.name = "blog";
  cluster.put(compose);
  const Apps apps = apps_of(cluster);
  std::vector<std::string> names;
  for (const auto& [port, served] : apps.ports()) names.push_back(port.app);
  CHECK(names ==
        std::vector<std::string>{"/blog", "/pod/nginx", "/shop/web", "/shop/web@marathon-user"});
}

TEST_CASE(
    "edge names: DNS names list the live edge nodes, unless a framework or app has the name") {
  const IpAddress one{IpAddress::V4{10, 0, 0, 1}};
  const IpAddress two{IpAddress::V4{10, 0, 0, 2}};
  DnsNames names;
  CHECK(names.update({}).empty());
  const ClusterDelta first = names.update({one, two});
  REQUIRE(first.frameworks.size() == 2);
  CHECK(first.frameworks[0].after->name == "edge");
  CHECK(first.frameworks[0].after->addresses == std::vector{one, two});
  CHECK(first.frameworks[1].after->name == "marathon-lb.marathon");
  CHECK(names.update({two, one}).empty());

  Cluster cluster;
  Task old = task_of("/marathon-lb", 1, {});
  cluster.put(old);
  ClusterDelta delta = cluster.take();
  delta.frameworks.push_back({nullptr, std::make_shared<const Framework>(
                                           Framework{FrameworkId{"f"}, "Edge", {}, {}, {}})});
  names.apply(delta);
  const ClusterDelta yields = names.update({one});
  REQUIRE(yields.frameworks.size() == 2);
  CHECK(yields.frameworks[0].after == nullptr);
  CHECK(yields.frameworks[1].after == nullptr);
  cluster.erase(old);
  names.apply(cluster.take());
  REQUIRE(names.update({one}).frameworks.size() == 1);
}

TEST_CASE("edge additions: files as people save them") {
  const Additions got = additions_of({{"global.cfg", "\xEF\xBB\xBFglobal\r\n\tmaxconn 5\r\n"},
                                      {"defaults.cfg", "log global"},
                                      {"old.cfg", "backend old\n  server a 10.0.0.1:80\n"}});
  CHECK(got.global == "  # global.cfg\n  maxconn 5\n");
  CHECK(got.defaults == "  # defaults.cfg\n  log global\n");
  CHECK(got.sections == "\n# old.cfg\nbackend old\n  server a 10.0.0.1:80\n");
  CHECK(first_alert("[NOTICE]   (1) : v\n[ALERT]    (1) : config : unknown keyword 'x'\n") ==
        "config : unknown keyword 'x'");
}
