// The app and the policy groups of a task, in the forms that real schedulers produce.

#include "base/task_identity.hpp"

#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "base/app_name.hpp"
#include "base/rng.hpp"
#include "cluster_text.hpp"
#include "mesos/core/snapshot.hpp"

using namespace muster;
using namespace muster::mesos;
using namespace muster::mesos::testing;

namespace {

const std::string kUuid1 = "f2c1f1a2-5b1e-11e9-8647-d663bd873d93";
const std::string kUuid4 = "7f9c2f0e-2b6f-4f0a-9d1b-3c1d2e4f5a6b";

}  // namespace

TEST_CASE("a task's app is derived from the conventions of its scheduler") {
  struct Row {
    std::string id;
    std::string name;
    std::string discovery_name;
    std::string app;
  };
  const std::vector<Row> rows{
      // Marathon: apps, resident apps and pods
      {"shop_web." + kUuid1, "web.shop", "web.shop", "/shop/web"},
      {"shop_web." + kUuid1, "web.shop", "", "/shop/web"},
      {"shop_db2." + kUuid1 + ".3", "db2.shop", "db2.shop", "/shop/db2"},
      {"shop_web.instance-" + kUuid1 + "._app.2", "web.shop", "web.shop", "/shop/web"},
      {"shop.instance-" + kUuid1 + ".api", "api", "shop", "/shop/api"},
      {"shop.instance-" + kUuid1 + ".db.4", "db", "shop", "/shop/db"},
      // mesos-compose
      {"shop_web." + kUuid4 + ".0", "mc:shop:web", "mc.shop.web", "/mc.shop.web"},
      // Aurora, without and with DiscoveryInfo
      {"www-prod-api-0-" + kUuid4, "www/prod/api", "", "/www/prod/api"},
      {"www-prod-api-1-" + kUuid4, "www/prod/api", "api.prod.www", "/api.prod.www"},
      // Singularity and Chronos
      {"api-d7-1554852409145-2-host1-rack1", "api", "", "/api"},
      {"ct:1554852409145:0:report:", "ChronosTask:report", "", "/ChronosTask:report"},
      // The DC/OS SDK, whose instances are not interchangeable
      {"kafka__kafka-0-broker__" + kUuid4, "kafka-0-broker", "kafka-0-broker", "/kafka-0-broker"},
      // Custom schedulers
      {"orders-" + kUuid4, "postgres", "orders", "/orders"},
      {"s3-1", "s3-1", "s3", "/s3"},
      {"db." + kUuid4, "db", "db-orders", "/db-orders"},
      {"web." + kUuid4, "web-2", "web-2", "/web"},
      {"web." + kUuid4, "instance 2", "", "/web"},
      {"task-17." + kUuid4, "web", "", "/web"},
      {"task." + kUuid4, "orders", "", "/task/orders"},
      {"orders." + kUuid4, "postgres", "", "/orders/postgres"},
  };
  for (const Row& row : rows) {
    CAPTURE(row.id);
    const TaskId id{row.id};
    CHECK(app_id_of(id, row.name, row.discovery_name) == row.app);
    CHECK(AppName{row.app}.matches(id, row.name, row.discovery_name));
    CHECK(AppName{row.app.substr(1)}.matches(id, row.name, row.discovery_name));
    CHECK_FALSE(AppName{"/unrelated"}.matches(id, row.name, row.discovery_name));
  }
}

TEST_CASE("an arbitrary task has an app, and that app selects it") {
  Rng rng{54};
  const std::vector<std::string> parts{"web",  ".",    "-",     "_", ".instance-",
                                       kUuid1, kUuid4, "._app", "7"};
  const auto text = [&] {
    std::string out;
    for (auto left = rng.below(6); left > 0; --left) out += parts[rng.below(parts.size())];
    return out;
  };
  for (int round = 0; round < 5000; ++round) {
    const TaskId id{'a' + text()};
    const std::string name = text() + 'z';
    const std::string discovery_name = text();
    CAPTURE(id.str() + ' ' + name + ' ' + discovery_name);
    const std::string app = app_id_of(id, name, discovery_name);
    REQUIRE(app.starts_with('/'));
    // Commands ignore trailing slashes.
    if (!app.ends_with('/')) REQUIRE(AppName{app}.matches(id, name, discovery_name));
  }
}

TEST_CASE("a pod has the policy groups of the networks in its status") {
  const auto network = [](const std::string& name, const std::string& address,
                          const std::string& labels) {
    return R"({"name":")" + name + R"(","ip_addresses":[{"ip_address":")" + address +
           R"("}],"labels":)" + labels + '}';
  };
  // /state has flat label arrays, and the operator API nested ones.
  const std::string networks =
      network("dcos", "9.0.1.5", R"([{"key":"MUSTER_GROUP","value":"web"}])") + ',' +
      network("back", "9.1.1.5", R"({"labels":[{"key":"MUSTER_GROUP","value":" db "}]})") + ',' +
      network("open", "9.2.1.5", "[]");
  const auto snapshot = parse_state(state_v0(
      task_v0({.networks = networks, .labels = R"({"key":"HAPROXY_GROUP","value":"external"})"})));
  REQUIRE(snapshot.has_value());
  const Task& task = snapshot->observation.tasks.at(0);
  CHECK(group_of(task, "dcos") == "web");
  CHECK(group_of(task, "back") == "db");
  CHECK(group_of(task, "open").empty());
  CHECK(task.edge_labels->size() == 5);
}

TEST_CASE("the policy labels of a task are kept, however their keys are spelled") {
  const auto labels_of = [](const std::string& labels) {
    const auto snapshot = parse_state(state_v0(task_v0({.labels = labels})));
    REQUIRE(snapshot.has_value());
    return *snapshot->observation.tasks.at(0).edge_labels;
  };
  const auto label = [](const std::string& key, const std::string& value) {
    return R"({"key":")" + key + R"(","value":")" + value + R"("})";
  };
  CHECK(labels_of(label("muster_group", " db ") + ',' +
                  label("org.apache.aurora.metadata.MUSTER_ALLOW", "web:80")) ==
        Labels{{"MUSTER_ALLOW/", "web:80"}, {"MUSTER_GROUP/", "db"}, {"MUSTER_NETWORKS/", ""}});
  CHECK(labels_of(label("MUSTER_GROUP", "db")).at("MUSTER_ALLOW/").empty());
  CHECK(labels_of(label("MUSTER_ALLOW", std::string(kMaxEdgeLabel + 1, 'a')))
            .at("MUSTER_ALLOW/")
            .ends_with("…"));
}

TEST_CASE("ingress and policy labels are read after any number of other labels") {
  std::string filler;
  for (int i = 0; i < 1024; ++i)
    filler += R"({"key":"note)" + std::to_string(i) + R"(","value":""},)";
  const std::string group = R"({"key":"MUSTER_GROUP","value":"db"})";
  const std::string network =
      R"({"name":"dcos","ip_addresses":[{"ip_address":"9.0.1.5"}],"labels":[)" + filler + group +
      "]}";
  const std::string labels =
      filler + group + R"(,{"key":"HAPROXY_0_AUTH","value":"a:b:c"},)" +
      R"({"key":"MUSTER_ALLOW","value":"web"},{"key":"MUSTER_SINGLE","value":"true"})";
  const auto snapshot = parse_state(state_v0(task_v0({.networks = network, .labels = labels})));
  REQUIRE(snapshot.has_value());
  const Task& task = snapshot->observation.tasks.at(0);
  CHECK(task.edge_labels->at("HAPROXY_0_AUTH") == "a:b:c");
  CHECK(task.edge_labels->at("MUSTER_ALLOW/") == "web");
  CHECK(task.edge_labels->at("MUSTER_GROUP/") == "db");
  CHECK(task.edge_labels->at("MUSTER_GROUP/dcos") == "db");
  CHECK_FALSE(task.single);  // the limit still applies to other labels
}

TEST_CASE(
    "an unmapped host port of a container is reported, unless a label names the container port") {
  const auto compose_task = [](std::string_view label) {
    return parse_state(state_v0(
        task_v0({.ports = R"({"number":31057,"name":"mc_shop_web_8080","protocol":"tcp"})",
                 .container = R"({"type":"MESOS","network_infos":[{"name":"dcos"}]})",
                 .networks = R"({"name":"dcos","ip_addresses":[{"ip_address":"9.0.11.21"}]})",
                 .resources = "[31057-31057]",
                 .labels = label})));
  };
  for (const std::string_view label :
       {R"({"key":"VIP_0","value":"/web:80"})", R"({"key":"HAPROXY_GROUP","value":"external"})"}) {
    CAPTURE(label);
    const auto snapshot = compose_task(label);
    REQUIRE(snapshot.has_value());
    REQUIRE(snapshot->problems.kept().size() == 1);
    CHECK(snapshot->problems.kept()[0].kind == "port");
  }
  const auto snapshot = compose_task(R"({"key":"vip_port_8080","value":"tcp://web:80"})");
  REQUIRE(snapshot.has_value());
  CHECK(snapshot->problems.kept().empty());
  const std::vector<TaskPort>& ports = snapshot->observation.tasks.at(0).ports;
  REQUIRE(ports.size() == 1);  // so that DNS and the ingress use the container port, too
  CHECK(ports[0].discovery);
  CHECK(ports[0].vips.size() == 1);
  CHECK(ports[0].endpoints == std::vector{*Endpoint::parse("9.0.11.21:8080")});
}
