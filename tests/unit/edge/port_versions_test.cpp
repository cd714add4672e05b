// Which port of an old task a route reaches while a release changes the app's ports.

#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "base/text.hpp"
#include "edge/core/apps.hpp"
#include "tests/unit/edge/cluster_samples.hpp"

namespace muster::edge {
namespace {

using namespace edge::testing;

struct Version {
  std::string ports;  // names; "-" for an unnamed port
  Labels labels;      // without the prefix HAPROXY_
};

/// Port i of task n is at host n and port 31000 + i.
Task task_of_version(const std::string& app, unsigned number, const Version& version) {
  Labels labels{{"HAPROXY_GROUP", "external"}};
  for (const auto& [name, value] : version.labels) labels["HAPROXY_" + name] = value;
  Task task = task_of(app, number, labels);
  task.ports.clear();
  for (const std::string_view name : split(version.ports)) {
    const auto host_port = static_cast<std::uint16_t>(31000 + task.ports.size());
    task.ports.push_back(
        task_port(host_port, name == "-" ? "" : std::string{name}, name == "dns" ? "udp" : "tcp"));
    task.ports.back().endpoints = {at(number, host_port)};
  }
  return task;
}

Shared<MarathonApp> definition_of(const Task& task) {
  MarathonApp app{"/web", {}, *task.edge_labels};
  for (std::size_t i = 0; i < task.ports.size(); ++i) {
    app.service_ports.push_back(port(static_cast<std::uint16_t>(10000 + i)));
  }
  return Shared{std::move(app)};
}

/// Returns the index of the port of task 1 that serves the app port, or -1.
int served_index(const Apps& apps, const AppPort& app_port) {
  for (const Endpoint& endpoint : apps.ports().at(app_port).serving) {
    if (endpoint.address == at(1, 1).address) return endpoint.port.number() - 31000;
  }
  return -1;
}

TEST_CASE("edge port versions: a route reaches the corresponding port of an old task") {
  struct Row {
    Version old, next;
    std::size_t index;            // in `next`
    int before_start, afterward;  // the old task's port, before and after a new task exists
  };
  const Version hidden_admin{"admin http", {{"0_ENABLED", "false"}, {"1_VHOST", "a.org"}}};
  const Version plain{"http", {{"0_VHOST", "a.org"}}};
  const Version unnamed{"-", {{"0_VHOST", "a.org"}}};
  const Version protected_admin{"- -",
                                {{"0_VHOST", "a.org"},
                                 {"1_VHOST", "admin.org"},
                                 {"1_BACKEND_NETWORK_ALLOWED_ACL", "10.0.0.0/8"}}};
  const auto allowing = [](const std::string& first, const std::string& second = {}) {
    Version version{"- -", {}};
    if (!first.empty()) version.labels["0_BACKEND_NETWORK_ALLOWED_ACL"] = first;
    if (!second.empty()) version.labels["1_BACKEND_NETWORK_ALLOWED_ACL"] = second;
    return version;
  };
  const std::string office = "10.66.0.0/24";
  const std::string wider = office + " 192.0.2.7";
  const std::vector<Row> rows{
      {hidden_admin, plain, 0, 1, 1},
      {plain, hidden_admin, 1, 0, 0},
      {hidden_admin, {"http admin", {{"1_ENABLED", "false"}, {"0_VHOST", "a.org"}}}, 0, 1, 1},
      {hidden_admin, {"admin http", {{"0_VHOST", "b.org"}, {"1_VHOST", "a.org"}}}, 0, -1, -1},
      {hidden_admin, {"http", {{"0_VHOST", "b.org"}}}, 0, 1, 1},
      {{"- -", {{"1_VHOST", "a.org"}}}, unnamed, 0, 1, 1},
      {unnamed, {"- -", {{"1_VHOST", "a.org"}}}, 1, 0, 0},
      {unnamed, {"- -", {{"1_VHOST", "a.org"}}}, 0, -1, -1},
      {plain, {"web", {{"0_VHOST", "b.org"}}}, 0, 0, 0},
      {{"http x", {{"0_VHOST", "a.org"}}}, {"y web", {{"1_VHOST", "a.org"}}}, 1, 0, 0},
      {{"dns http", {{"1_VHOST", "a.org"}}}, plain, 0, 1, 1},
      {{"admin http", {}}, {"http admin", {{"0_VHOST", "a.org"}}}, 0, -1, 1},
      {protected_admin, {"- -", {{"0_VHOST", "a.org"}, {"1_VHOST", "api.org"}}}, 1, -1, -1},
      {{"http", {{"0_VHOST", "a.org"}, {"GROUP", "internal"}}}, plain, 0, -1, -1},
      // Service ports without hosts.
      {{"-", {}}, {"- -", {}}, 0, 0, 0},
      {{"-", {}}, {"- -", {{"0_ENABLED", "false"}}}, 1, 0, 0},
      {{"db", {}}, {"metrics db", {}}, 1, -1, 0},
      // A wider allowlist, and swaps that resemble one.
      {allowing(office), allowing(wider), 0, 0, 0},
      {allowing(office, office), allowing(wider, office), 0, 0, 0},
      {allowing(office, wider), allowing(wider, wider), 0, 0, 0},
      {allowing(office), allowing("", office), 0, -1, -1},
      {allowing(office, wider), allowing(wider, office), 0, -1, -1},
      {allowing(office, "10.9.0.0/16"), allowing("10.9.0.0/16", wider), 0, -1, -1},
  };
  for (const Row& row : rows) {
    INFO("row ", &row - rows.data());
    Task old = task_of_version("/web", 1, row.old);
    Task next = task_of_version("/web", 2, row.next);
    old.app = next.app = definition_of(next);
    next.health = Health::pending;
    Cluster cluster;
    Apps apps{{{"external"}}};
    cluster.put(old);
    apps.apply(cluster.take());
    CHECK(served_index(apps, {"/web", row.index}) == row.before_start);
    cluster.put(next);
    apps.apply(cluster.take());
    CHECK(served_index(apps, {"/web", row.index}) == row.afterward);
  }
}

TEST_CASE(
    "edge port versions: a service port keeps its task port when the number of ports changes") {
  struct Row {
    std::string ports;
    std::vector<Port> before, after;  // service ports
    std::vector<int> served;          // the old task's port for each of `after`
  };
  const Port a = port(10000);
  const Port b = port(10001);
  for (const Row& row : {Row{"admin http", {a, b}, {b}, {1}}, Row{"- -", {a, b}, {b}, {1}},
                         Row{"- -", {a, b}, {a}, {0}}, Row{"-", {a}, {b, a}, {-1, 0}}}) {
    INFO(row.ports);
    Task old = task_of_version("/web", 1, {row.ports, {}});
    Cluster cluster;
    Apps apps{{{"external"}}};
    for (const auto& service_ports : {row.before, row.after, row.after}) {
      old.app = Shared{MarathonApp{"/web", service_ports, *old.edge_labels}};
      cluster.put(old);
      apps.apply(cluster.take());
    }
    for (std::size_t i = 0; i < row.after.size(); ++i) {
      CHECK(served_index(apps, {"/web", i}) == row.served[i]);
    }
  }
}

TEST_CASE("edge port versions: members of a deployment group may order their ports differently") {
  Cluster cluster;
  cluster.put(
      task_of_version("/blue", 2, {"http", {{"0_VHOST", "a.org"}, {"DEPLOYMENT_GROUP", "web"}}}));
  cluster.put(task_of_version("/green", 1,
                              {"admin http", {{"1_VHOST", "a.org"}, {"DEPLOYMENT_GROUP", "web"}}}));
  Apps apps{{{"external"}}};
  apps.apply(cluster.take());
  CHECK(served_index(apps, {"/web", 0}) == 1);
  CHECK(apps.problems().empty());
}

TEST_CASE("edge port versions: a task that predates its app's ingress labels is not exposed") {
  Task task = task_of_version("/web", 1, {"http", {{"0_VHOST", "a.org"}}});
  const Shared<MarathonApp> labeled = definition_of(task);
  task.edge_labels = {};
  for (const bool predates : {false, true}) {  // otherwise a saved record lacks the labels
    Cluster cluster;
    task.app = predates ? Shared{MarathonApp{"/web", {port(10000)}, {}}} : labeled;
    cluster.put(task);
    task.app = labeled;
    cluster.put(task);
    cluster.put(task);
    Apps apps{{{"external"}}};
    apps.apply(cluster.take());
    CHECK(served_index(apps, {"/web", 0}) == (predates ? -1 : 0));
  }
}

TEST_CASE("edge port versions: a number in a server template must be the declared port") {
  for (const int container_port : {80, 9000}) {
    Task task = task_of_version(
        "/web", 1, {"http", {{"0_BACKEND_SERVER_OPTIONS", "server {serverName} {host_ipv4}:80"}}});
    task.ports[0].container_port = port(static_cast<std::uint16_t>(container_port));
    Cluster cluster;
    cluster.put(task);
    Apps apps{{{"external"}}};
    apps.apply(cluster.take());
    CHECK(served_index(apps, {"/web", 0}) == (container_port == 80 ? 0 : -1));
    CHECK((apps.ports().at({"/web", 0}).omission == Omission::no_port) == (container_port != 80));
  }
}

}  // namespace
}  // namespace muster::edge
