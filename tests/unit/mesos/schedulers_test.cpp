// Checks that the labels shown in docs/guides/vips.md give each scheduler's tasks a VIP.

#include <fstream>
#include <iterator>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "cluster_text.hpp"
#include "mesos/core/snapshot.hpp"
#include "tests/support/source_dir.hpp"

using namespace muster;
using namespace muster::mesos;
using namespace muster::mesos::testing;

namespace {

struct Read {
  std::vector<std::string> vips;  // "31005 tcp web.marathon:80"
  std::vector<Problem> problems;
};

Read read(const TaskText& text) {
  const auto snapshot = parse_state(state_v0(task_v0(text)));
  REQUIRE(snapshot.has_value());
  REQUIRE(snapshot->observation.tasks.size() == 1);
  Read out{{}, snapshot->problems.kept()};
  for (const TaskPort& port : snapshot->observation.tasks[0].ports) {
    REQUIRE_FALSE(port.endpoints.empty());
    for (const VipLabel& vip : port.vips) {
      out.vips.push_back(std::to_string(port.endpoints[0].port.number()) + " " +
                         std::string{to_string(vip.protocol)} + " " +
                         std::get<VipName>(vip.host).str() + ":" +
                         std::to_string(vip.port.number()));
    }
  }
  return out;
}

std::string label(const std::string& key, const std::string& value) {
  return R"({"key":")" + key + R"(","value":")" + value + R"("})";
}

std::string page() {
  std::ifstream file{std::string{muster::testing::source_dir()} + "/docs/guides/vips.md"};
  return {std::istreambuf_iterator<char>{file}, {}};
}

constexpr const char* kUuid = "f2c1f1a2-5b1e-11e9-8647-d663bd873d93";
// mesos-compose declares the host port, under a name that contains the container port.
constexpr const char* kComposePort =
    R"({"number":31005,"name":"mc_shop_web_8080","protocol":"tcp"})";
constexpr const char* kComposeContainer =
    R"({"type":"DOCKER","docker":{"network":"BRIDGE","port_mappings":[{"host_port":31005,"container_port":8080,"protocol":"tcp"}]}})";

}  // namespace

TEST_CASE("a task of each scheduler gets a VIP by the label that the manual shows") {
  const std::string compose_id = std::string{"shop_web."} + kUuid + ".1";
  // Like a Marathon task ID, but with a random UUID instead of a time-based one.
  const std::string random_id = "web.0b5c6a3e-2f41-4d0c-9a57-5a1f0c8e7b21";
  struct Row {
    const char* scheduler;
    const char* example;  // the text in the manual
    TaskText task;
  };
  const std::string plain = label("VIP_0", "/web:80");
  const std::string aurora = label("org.apache.aurora.metadata.VIP_0", "/web:80");
  const Row rows[] = {
      {"mesos-compose",
       R"(`labels: {VIP_0: "/web:80"}`)",
       {.id = compose_id,
        .ports = kComposePort,
        .container = kComposeContainer,
        .resources = "[31005-31005]",
        .labels = plain}},
      {"Singularity",
       R"(`"mesosLabels": {"VIP_0": "/web:80"}`)",
       {.id = "web-deploy1-1545480000000-1-host-rack",
        .resources = "[31005-31005]",
        .labels = plain}},
      {"Aurora",
       R"(`metadata = [Metadata(key = 'VIP_0', value = '/web:80')]`)",
       {.id = "www-prod-web-0-f2c1f1a2", .resources = "[31005-31005]", .labels = aurora}},
      {"your own",
       R"(`{"key": "VIP_0", "value": "/web:80"}`)",
       {.id = "1", .resources = "[31005-31005]", .labels = plain}},
      {"your own",
       R"(`{"key": "VIP_0", "value": "/web:80"}`)",
       {.id = random_id, .resources = "[31005-31005]", .labels = plain}},
  };
  const std::string text = page();
  for (const Row& row : rows) {
    CAPTURE(row.scheduler);
    const std::string line = "| " + std::string{row.scheduler} + " | ";
    REQUIRE(text.contains(line));
    CHECK(text.substr(text.find(line), 200).contains(row.example));
    const Read parsed = read(row.task);
    CHECK(parsed.vips == std::vector<std::string>{"31005 tcp web.marathon:80"});
    CHECK(parsed.problems.empty());
  }
}

TEST_CASE("a task-level VIP label uses the protocol of the mapped port") {
  const std::string udp = R"({"host_port":31005,"container_port":53,"protocol":"udp"})";
  const std::string tcp = R"({"host_port":31005,"container_port":53,"protocol":"tcp"})";
  const std::string any = R"({"host_port":31005,"container_port":53})";
  struct Row {
    std::string mappings;
    std::string label;
    std::vector<std::string> vips;
  };
  const Row rows[] = {
      {udp, label("VIP_0", "/dns:53"), {"31005 udp dns.marathon:53"}},
      {tcp, label("VIP_0", "/dns:53"), {"31005 tcp dns.marathon:53"}},
      {any, label("VIP_0", "/dns:53"), {"31005 tcp dns.marathon:53"}},
      {udp + "," + tcp, label("VIP_0", "/dns:53"), {"31005 tcp dns.marathon:53"}},
      {udp, label("vip_port0", "tcp://dns:53"), {"31005 tcp dns.marathon:53"}},
  };
  for (const Row& row : rows) {
    CAPTURE(row.mappings);
    CAPTURE(row.label);
    const std::string container =
        R"({"type":"DOCKER","docker":{"network":"BRIDGE","port_mappings":[)" + row.mappings + "]}}";
    const Read parsed = read(
        {.id = "1", .container = container, .resources = "[31005-31005]", .labels = row.label});
    CHECK(parsed.vips == row.vips);
    CHECK(parsed.problems.empty());
  }
}

TEST_CASE("a port is chosen by its name, or by its number in the container") {
  const std::string ports = R"({"number":31005,"name":"HTTP","protocol":"tcp"},)"
                            R"({"number":31001,"name":"stats_policy","protocol":"udp"})";
  const std::string container =
      R"({"type":"DOCKER","docker":{"network":"BRIDGE","port_mappings":[{"host_port":31005,"container_port":8080},{"host_port":31001,"container_port":8125}]}})";
  struct Row {
    std::string labels;
    std::vector<std::string> vips;
  };
  const Row rows[] = {
      {label("vip_port_http", "tcp://web:80"), {"31005 tcp web.marathon:80"}},
      {label("vip_port_8080", "tcp://web:80"), {"31005 tcp web.marathon:80"}},
      {label("VIP_PORT_8125", "udp://stats:81"), {"31001 udp stats.marathon:81"}},
      {label("vip_port_stats_policy", "udp://stats:81"), {"31001 udp stats.marathon:81"}},
      {label("vip_port_8125", "tcp://stats:81"), {"31001 tcp stats.marathon:81"}},
      {label("vip_port_https", "tcp://web:80"), {}},
  };
  for (const Row& row : rows) {
    CAPTURE(row.labels);
    const Read parsed = read({.ports = ports,
                              .container = container,
                              .resources = "[31001-31001, 31005-31005]",
                              .labels = row.labels});
    CHECK(parsed.vips == row.vips);
    CHECK(parsed.problems.size() == (row.vips.empty() ? 1 : 0));
  }
  // Without declared ports, the container's port mappings identify the port.
  const Read mapped = read({.container = container,
                            .resources = "[31001-31001, 31005-31005]",
                            .labels = label("vip_port_8080", "tcp://web:80")});
  CHECK(mapped.vips == std::vector<std::string>{"31005 tcp web.marathon:80"});
}

TEST_CASE("each form of VIP label accepts a policy label") {
  for (const std::string key : {"vip_port0", "vip_port_http", "VIP_0"}) {
    CAPTURE(key);
    const std::string vip = key == "VIP_0" ? "web:80" : "tcp://web:80";
    const auto snapshot = parse_state(state_v0(
        task_v0({.ports = R"({"number":31005,"name":"http"})",
                 .resources = "[31005-31005]",
                 .labels = label(key, vip) + "," + label(key + "_policy", "round_robin")})));
    REQUIRE(snapshot.has_value());
    const auto& vips = snapshot->observation.tasks.at(0).ports.at(0).vips;
    REQUIRE(vips.size() == 1);
    CHECK(vips[0].policy.spread == VipPolicy::Spread::round_robin);
  }
}

TEST_CASE("a task-level VIP_0 is ignored if it is ambiguous") {
  const std::string plain = label("VIP_0", "/web:80");
  const std::string marathons = std::string{"web."} + kUuid;
  const std::string pods = std::string{"shop.instance-"} + kUuid + ".front";
  const std::string labelled =
      R"({"number":31005,"labels":{"labels":[{"key":"VIP_0","value":"/other:80"}]}})";
  struct Row {
    const char* what;
    TaskText task;
    std::vector<std::string> vips;
    std::size_t problems;
  };
  const Row rows[] = {
      {"of Marathon", {.id = marathons, .resources = "[31005-31005]", .labels = plain}, {}, 1},
      {"of a pod", {.id = pods, .resources = "[31005-31005]", .labels = plain}, {}, 1},
      {"two ports", {.id = "1", .resources = "[31005-31006]", .labels = plain}, {}, 1},
      {"no port", {.id = "1", .labels = plain}, {}, 1},
      {"a port has one",
       {.id = "1", .ports = labelled, .resources = "[31005-31005]", .labels = plain},
       {"31005 tcp other.marathon:80"},
       0},
  };
  for (const Row& row : rows) {
    CAPTURE(row.what);
    const Read parsed = read(row.task);
    CHECK(parsed.vips == row.vips);
    CHECK(parsed.problems.size() == row.problems);
  }
}
