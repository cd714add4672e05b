// Which tasks share a backend, and under whose access rules.

#include <set>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "edge/core/apps.hpp"
#include "edge/core/layout.hpp"
#include "tests/unit/edge/cluster_samples.hpp"

namespace muster::edge {
namespace {

using namespace edge::testing;

const std::string kPassword = "Vault:joe:saHW9GdxihkGQ";

Labels exposed(const std::string& host, Labels labels = {}) {
  labels.insert({{"HAPROXY_GROUP", "external"}, {"HAPROXY_0_VHOST", host}});
  return labels;
}

const ServedPort& port_for_host(const Apps& apps, const std::string& host) {
  const Route* const route = apps.routes().find(host, "/");
  REQUIRE(route != nullptr);
  return apps.ports().at(route->to);
}

TEST_CASE("edge grouping: a deployment group never removes another app's access rules") {
  const std::vector<Labels> restrictions{{{"HAPROXY_0_AUTH", kPassword}},
                                         {{"HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL", "10.0.0.0/8"}}};
  for (const Labels& restriction : restrictions) {
    for (const char* vault_group : {"", "vault"}) {
      for (const char* started : {"", "2000-01-01", "2999-01-01"}) {
        INFO(restriction.begin()->first, " ", vault_group, " ", started);
        Labels labels = exposed("vault.org", restriction);
        labels["HAPROXY_DEPLOYMENT_GROUP"] = vault_group;
        const Task other =
            task_of("/aaa", 2,
                    exposed("aaa.org", {{"HAPROXY_DEPLOYMENT_GROUP", "vault"},
                                        {"HAPROXY_DEPLOYMENT_STARTED_AT", started}}));
        Cluster cluster;
        cluster.put(task_of("/vault", 1, labels));
        cluster.put(other);
        Apps apps{{{"external"}}};
        apps.apply(cluster.take());
        CHECK(port_for_host(apps, "vault.org").serving == std::set{at(1, 31000)});
        CHECK(access_rules_of(port_for_host(apps, "vault.org").rules) != AccessRules{});
        CHECK(port_for_host(apps, "aaa.org").serving == std::set{at(2, 31000)});
        CHECK(apps.problems().size() == 1);
        cluster.erase(other);
        apps.apply(cluster.take());
        REQUIRE(apps.ports().size() == 1);
        CHECK(apps.ports().begin()->first.app == "/vault");
        CHECK(apps.problems().empty());
      }
    }
  }
}

TEST_CASE("edge grouping: a disabled port is not served through its deployment group") {
  Cluster cluster;
  const Labels group{{"HAPROXY_DEPLOYMENT_GROUP", "web"}};
  Labels invalid = exposed("vault.org", group);
  invalid["HAPROXY_0_AUTH"] = "no hash";
  cluster.put(task_of("/aaa", 1, exposed("aaa.org", group)));
  cluster.put(task_of("/vault", 2, invalid));
  Apps apps{{{"external"}}};
  apps.apply(cluster.take());
  CHECK(port_for_host(apps, "aaa.org").serving == std::set{at(1, 31000)});
  CHECK(apps.problems().at("/web").at(0).label == "HAPROXY_0_AUTH");
}

TEST_CASE(
    "edge grouping: a port that gains a password leaves its unprotected backend immediately") {
  const AppPort vault{"/vault", 0};
  const AppRules rules = rules_of("/vault", exposed("a.org", {{"HAPROXY_0_AUTH", kPassword}}));
  const Layout layout =
      plan_layout({{"http_1", Slots(kSpareSlots)}}, {{"http_1", vault}},
                  {{vault, {backend_spec_of(vault, rules.ports.at(0)), 1, false}}});
  CHECK(layout.now.empty());
  CHECK(layout.waiting.contains(vault));
}

TEST_CASE("edge grouping: instances from any scheduler share the requests") {
  struct Row {
    std::vector<std::string> ids;
    std::vector<std::string> names;
    std::string discovery_name;
    std::string group;
    std::string app;
  };
  const std::string uuid = ".00000000-0000-0000-0000-00000000000";
  const std::vector<Row> rows{
      {{"1", "2"}, {"ef-1", "ef-2"}, "ef", "", "/ef"},
      {{"ef-1" + uuid + '1', "ef-2" + uuid + '2'}, {"ef 1", "ef 2"}, "ef", "", "/ef"},
      {{"ef-1" + uuid + '1', "ef-2" + uuid + '2'}, {"ef-1", "ef-2"}, "ef", "", "/ef"},
      {{"eg_1" + uuid + '1', "eg_2" + uuid + '2'}, {"eg", "eg"}, "", "", "/eg"},
      {{"web" + uuid + '1', "web" + uuid + '2'}, {"web-1", "web-2"}, "", "", "/web"},
      {{"shop_s3" + uuid + '1', "shop_s3" + uuid + '2'},
       {"s3.shop", "s3.shop"},
       "s3.shop",
       "",
       "/shop/s3"},
      {{"1", "2"}, {"a", "b"}, "", "both", "/both"},
  };
  for (const Row& row : rows) {
    CAPTURE(row.ids[0]);
    Cluster cluster;
    for (const unsigned i : {0U, 1U}) {
      Task task = task_of("/x", i + 1, exposed("a.org", {{"HAPROXY_DEPLOYMENT_GROUP", row.group}}));
      task.framework_name = "custom";
      task.id = TaskId{row.ids[i]};
      task.name = row.names[i];
      task.discovery_name = row.discovery_name;
      task.ports[0].discovery = false;  // as for a port that is only in the resources
      task.ports[0].protocol.clear();
      cluster.put(task);
    }
    Apps apps{{{"external"}}};
    apps.apply(cluster.take());
    REQUIRE(apps.ports().size() == 1);
    CHECK(apps.ports().begin()->first.app == row.app);
    CHECK(port_for_host(apps, "a.org").serving.size() == 2);
  }
}

TEST_CASE("edge grouping: an idle app routes to a VIP, unless that bypasses access rules") {
  Cluster cluster;
  cluster.put(task_of("/proxy", 1,
                      exposed("db.org", {{"HAPROXY_0_BACKEND_SERVER_OPTIONS",
                                          "server x db.marathon.l4lb.thisdcos.directory:9090"}})));
  Apps apps{{{"external"}}};
  apps.apply(cluster.take());
  const ServedPort& proxy = apps.ports().at({"/proxy", 0});
  CHECK(proxy.serving.empty());
  CHECK(apps.problems().contains("/proxy"));

  const VipName name{"db.marathon"};
  const Endpoint vip = at(999, 9090);
  ClusterDelta allocated;
  allocated.vips.push_back(
      {nullptr, std::make_shared<const VipAllocation>(VipAllocation{name, vip.address, {}})});
  apps.apply(allocated);
  CHECK(port_for_host(apps, "db.org").serving == std::set{vip});
  CHECK(apps.problems().empty());

  Task db = task_of("/db", 2, exposed("private.org", {{"HAPROXY_0_AUTH", kPassword}}));
  db.ports[0].vips.push_back({name, vip.port});
  cluster.put(db);
  apps.apply(cluster.take());
  CHECK(proxy.serving.empty());
  CHECK(apps.problems().contains("/proxy"));
  cluster.erase(db);
  apps.apply(cluster.take());
  CHECK(proxy.serving == std::set{vip});
}

TEST_CASE("edge grouping: Marathon apps without labels are served only on request") {
  Cluster cluster;
  Task task = task_of("/plain", 1, {});
  task.app = Shared{MarathonApp{"/plain", {port(10005)}, {}}};
  cluster.put(task);
  for (const bool unlabeled : {false, true}) {
    Apps apps{{{"*"}, false, unlabeled}};
    apps.apply(cluster.all());
    CHECK(apps.routes().ports().contains({port(10005), {}}) == unlabeled);
  }
}

}  // namespace
}  // namespace muster::edge
