// Apps that share a route or a service port: canaries, deployment groups and TLS passthrough.

#include <set>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "edge/core/apps.hpp"
#include "edge/core/proxy.hpp"
#include "tests/unit/edge/cluster_samples.hpp"

namespace muster::edge {
namespace {

using namespace edge::testing;

Task shop_task(const std::string& app, unsigned number, const Labels& port_labels,
               Labels labels = {}) {
  for (const auto& [name, value] : port_labels) labels.emplace("HAPROXY_0_" + name, value);
  labels.insert({{"HAPROXY_GROUP", "external"}, {"HAPROXY_0_VHOST", "shop.org"}});
  return task_of(app, number, labels);
}

Apps apps_with_tasks(const std::vector<Task>& tasks) {
  Cluster cluster;
  for (const Task& task : tasks) cluster.put(task);
  Apps apps{{{"external"}}};
  apps.apply(cluster.take());
  return apps;
}

TEST_CASE("edge route sharing: a canary needs the access rules of its main app") {
  const std::vector<Labels> restrictions{{{"AUTH", "Shop:joe:saHW9GdxihkGQ"}},
                                         {{"BACKEND_NETWORK_ALLOWED_ACL", "10.0.0.0/8"}},
                                         {{"HTTP_FRONTEND_ACL", ""}}};
  for (Labels labels : restrictions) {
    CAPTURE(labels.begin()->first);
    Cluster cluster;
    Apps apps{{{"external"}}};
    const auto update = [&](const Task& task) {
      cluster.put(task);
      apps.apply(cluster.take());
    };
    update(shop_task("/canary", 2, {{"CANARY_PERCENT", "10"}}));
    Task stable = shop_task("/web", 1, labels);
    update(stable);
    CHECK_FALSE(apps.routes().find("shop.org", "/")->canary);
    CHECK(apps.problems().contains("/canary"));

    stable.state = TaskState::staging;
    update(stable);
    CHECK(apps.routes().find("shop.org", "/")->to.app == "/web");
    CHECK_FALSE(apps.routes().find("shop.org", "/")->canary);

    labels.emplace("CANARY_PERCENT", "10");
    update(shop_task("/canary", 2, labels));
    CHECK(apps.problems().empty());
    CHECK(apps.routes().find("shop.org", "/")->canary);

    update(shop_task("/canary", 2, {{"CANARY_PERCENT", "10"}}));
    CHECK(apps.problems().contains("/canary"));
    update(shop_task("/web", 1, {}));
    CHECK(apps.problems().empty());
    CHECK(apps.routes().find("shop.org", "/")->canary);
  }
}

TEST_CASE("edge route sharing: a canary does not take its main app's service port") {
  for (const char* address : {"*", "10.0.0.1"}) {
    CAPTURE(address);
    Labels labels{{"PORT", "10005"}, {"BIND_ADDR", address}};
    const Task stable = shop_task("/web", 1, labels);
    labels.emplace("CANARY_PERCENT", "1");
    Apps apps = apps_with_tasks({stable, shop_task("/canary", 2, labels)});
    CHECK(apps.routes().ports().begin()->second.app == "/web");
    CHECK(apps.routes().shadowed().at(0).loser.app == "/canary");
    Proxy proxy{MainSettings{}};
    proxy.reconcile(apps, false);
    REQUIRE(proxy.closed_ports().size() == 1);
    CHECK(proxy.closed_ports().begin()->first.app == "/canary");
  }
}

TEST_CASE("edge route sharing: a canary in a deployment group keeps its percentage") {
  const Labels group{{"HAPROXY_DEPLOYMENT_GROUP", "shop"}};
  const Apps apps = apps_with_tasks(
      {shop_task("/blue", 1, {}, group), shop_task("/green", 2, {{"CANARY_PERCENT", "5"}}, group)});
  const Route& route = *apps.routes().find("shop.org", "/");
  CHECK(apps.ports().at(route.to).serving == std::set{at(1, 31000)});
  CHECK((route.canary == Canary{{"/green", 0}, 5}));
  CHECK(apps.problems().at("/green").at(0).label == "HAPROXY_DEPLOYMENT_GROUP");
}

TEST_CASE("edge route sharing: a deployment group does not open a closed service port") {
  const Labels group{{"HAPROXY_DEPLOYMENT_GROUP", "shop"}};
  for (const char* label : {"FRONTEND_HEAD", "FRONTEND_BACKEND_GLUE"}) {
    CAPTURE(label);
    const Apps apps =
        apps_with_tasks({shop_task("/blue", 1, {{"PORT", "10005"}}, group),
                         shop_task("/green", 2, {{"PORT", "10005"}, {label, ""}}, group)});
    const AppPort& owner = apps.routes().ports().at({port(10005), {}});
    CHECK(apps.ports().at(owner).serving == std::set{at(1, 31000)});
    CHECK(apps.problems().size() == 1);
  }
}

TEST_CASE("edge route sharing: other apps' paths on a passthrough host are reported") {
  for (const char* path : {"/admin", "-i /admin"}) {
    CAPTURE(path);
    const Apps apps = apps_with_tasks({shop_task("/admin", 1, {{"PATH", path}}),
                                       shop_task("/tls", 2, {{"SSL_PASSTHROUGH", "true"}})});
    CHECK(apps.routes().find("shop.org", "/admin")->to.app == "/tls");
    CHECK((apps.routes().shadowed() ==
           std::vector<Shadowed>{{{"/admin", 0}, {"/tls", 0}, "shop.org/admin"}}));
  }
}

}  // namespace
}  // namespace muster::edge
