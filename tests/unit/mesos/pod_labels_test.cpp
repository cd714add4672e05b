// The labels and ports that Marathon puts on a pod's executor.

#include <algorithm>
#include <map>
#include <string>
#include <vector>

#include <boost/json/serialize.hpp>
#include <doctest/doctest.h>

#include "cluster_text.hpp"
#include "mesos/core/agent_state.hpp"
#include "mesos/core/master_state.hpp"
#include "tests/support/histories.hpp"

using namespace muster;
using namespace muster::mesos;
using namespace muster::mesos::testing;

namespace {

using Texts = std::vector<std::string>;

const std::string kUuid = "5a5e072c-03cc-11f2-9901-e60131989980";
const std::string kExecutor = "instance-shop." + kUuid;

std::string labels_json(const Labels& labels) {
  std::string json;
  for (const auto& [key, value] : labels) {
    json += json.empty() ? "" : ",";
    json.append(R"({"key":")").append(key).append(R"(","value":")").append(value).append("\"}");
  }
  return json;
}

std::string container_id(const std::string& name) {
  return "shop.instance-" + kUuid + '.' + name + ".1";
}

/// The container has an endpoint of its own name, unless `port` is 0.
std::string container(const std::string& name, int port, const Labels& labels = {}) {
  const std::string endpoint =
      R"({"protocol":"tcp","name":")" + name + R"(","number":)" + std::to_string(port) + '}';
  return task_v0({.id = container_id(name),
                  .ports = port == 0 ? "" : endpoint,
                  .labels = labels_json(labels),
                  .extra = R"(,"executor_id":")" + kExecutor + '"'});
}

std::string master_state(const std::string& tasks, const Labels& pod) {
  std::string state = state_v0(tasks);
  return state.insert(state.rfind("}]}"), R"(,"executors":[{"executor_id":")" + kExecutor +
                                              R"(","labels":[)" + labels_json(pod) + "]}]");
}

std::string get_executors(const Labels& pod) {
  return R"("get_executors":{"executors":[{"executor_info":{"executor_id":{"value":")" + kExecutor +
         R"("},"labels":{"labels":[)" + labels_json(pod) + "]}}}]}";
}

/// Returns the VIPs, labels and MUSTER_SINGLE of each task.
Texts summary(const std::vector<Task>& tasks) {
  Texts lines;
  for (const Task& task : tasks) {
    std::string line = task.single ? "single " : "";
    for (const TaskPort& port : task.ports) {
      for (const VipLabel& vip : port.vips) {
        line += to_string(vip) + '>' + std::to_string(port.number.number()) + ' ';
      }
    }
    for (const auto& [key, value] : *task.edge_labels) line.append(key).append("=" + value + ' ');
    lines.push_back(line.substr(0, line.size() - 1));
  }
  return lines;
}

Snapshot recorded_definition(const std::string& name) {
  for (const auto& definition : muster::testing::read_marathon_recording("definitions")) {
    if (definition.at("name").as_string() != name) continue;
    const auto& task = definition.at("tasks").at(0);
    const std::string agent{task.at("agent_id").at("value").as_string()};
    const char* const pid = agent.ends_with("S0") ? "s@10.77.0.12:5051" : "s@10.77.0.11:5051";
    const std::string tasks = serialize(definition.at("tasks"));
    return *parse_get_state(
        R"({"get_state":)" +
        get_state(tasks.substr(1, tasks.size() - 2), agent_v1(agent, pid),
                  framework_v1(task.at("framework_id").at("value").as_string(), "marathon")) +
        '}');
  }
  return {};
}

}  // namespace

TEST_CASE("every source of tasks applies a pod's labels") {
  const Labels pod{{"MUSTER_GROUP", "secret"}, {"MUSTER_ALLOW", "nobody"}};
  const Texts expected{"MUSTER_ALLOW/=nobody MUSTER_GROUP/=secret"};
  const std::string task = container("web", 0);
  const std::string agent = agent_v1("S0", "slave(1)@10.0.0.1:5051");
  std::string state = get_state(task, agent, framework_v1("F0", "marathon"));
  const std::string no_executors = R"("get_executors":{})";
  state.replace(state.find(no_executors), no_executors.size(), get_executors(pod));
  Problems problems;

  CHECK(summary(parse_state(master_state(task, pod))->observation.tasks) == expected);
  CHECK(summary(MasterState{}.apply_event(subscribed(state), {}, problems)->tasks) == expected);
  const auto agent_state = parse_agent_state(
      R"({"id":"S0","pid":"slave(1)@10.0.0.1:5051","frameworks":[{"id":"F0","executors":[{"tasks":[)" +
          task + R"(],"id":")" + kExecutor + R"(","labels":[)" + labels_json(pod) + "]}]}]}",
      {});
  CHECK(summary(agent_state->observation.tasks) == expected);
  state.insert(state.find("\"tasks\"") + 1, "launched_");
  const auto agent_api =
      parse_agent_get_state(R"({"get_state":)" + state + '}', R"({"get_agent":)" + agent + '}', {});
  CHECK(summary(agent_api->observation.tasks) == expected);
}

TEST_CASE("a pod's label that selects a port applies to one container at most") {
  struct Row {
    Labels pod;
    Labels own;  // of the container `a`
    int second_port;
    Texts expected;
    bool reported = false;
  };
  const Labels route{{"HAPROXY_GROUP", "x"}, {"HAPROXY_0_VHOST", "h"}};
  const std::vector<Row> rows{
      {route, {}, 0, {"HAPROXY_0_VHOST=h HAPROXY_GROUP=x", ""}},
      {route, {{"haproxy_0_vhost", "own"}}, 0, {"HAPROXY_0_VHOST=own HAPROXY_GROUP=x", ""}},
      {route, {}, 31001, {"", ""}, true},
      {{{"HAPROXY_GROUP", "x"}}, {}, 31001, {"HAPROXY_GROUP=x", "HAPROXY_GROUP=x"}},
      {{{"vip_port0", "tcp://v:80"}}, {}, 0, {"v.marathon:80>31000", ""}},
      {{{"vip_port0", "tcp://v:80"}},
       {{"vip_port0", "tcp://w:80"}},
       0,
       {"w.marathon:80>31000", ""}},
      {{{"vip_port0", "tcp://v:80"}}, {}, 31001, {"", ""}, true},
      {{{"vip_port_b", "tcp://v:80"}}, {}, 31001, {"", "v.marathon:80>31001"}},
      {{{"VIP_0", "/v:80"}}, {}, 0, {"", ""}, true},
      {{{"MUSTER_SINGLE", "true"}}, {{"MUSTER_SINGLE", "false"}}, 0, {"", "single"}},
      {{{"MUSTER_GROUP", "g"}, {"MUSTER_ALLOW", "p"}},
       {{"MUSTER_ALLOW", "c"}},
       0,
       {"MUSTER_ALLOW/=c MUSTER_GROUP/=g", "MUSTER_ALLOW/=p MUSTER_GROUP/=g"}},
  };
  for (const Row& row : rows) {
    CAPTURE(labels_json(row.pod));
    const auto snapshot = parse_state(master_state(
        container("a", 31000, row.own) + ',' + container("b", row.second_port), row.pod));
    CHECK(summary(snapshot->observation.tasks) == row.expected);
    CHECK(snapshot->problems.empty() != row.reported);
  }
}

TEST_CASE("a pod without a visible executor is served and reported") {
  const auto snapshot = parse_state(state_v0(container("a", 31000)));
  CHECK(snapshot->observation.tasks.size() == 1);
  CHECK(snapshot->problems.kept().at(0).kind == "executor");
}

TEST_CASE("a container that an event adds waits for a later request of the executors") {
  MasterState state;
  Problems problems;
  const auto apply = [&](const std::string& event) {
    return state.apply_event(event, {}, problems)->tasks;
  };
  const PodLabels pods =
      parse_get_executors('{' + get_executors({{"MUSTER_SINGLE", "1"}}) + '}')->pods;
  REQUIRE(state.apply_snapshot(state_v0(""), {}, problems).has_value());
  CHECK(apply(task_added(container("a", 0))).empty());
  CHECK(apply(task_updated(container_id("a"), "TASK_KILLING")).empty());
  state.begin_executor_request();
  CHECK(apply(task_added(container("b", 0))).empty());

  const std::vector<Task> first = state.apply_executors(pods, {}, problems).tasks;
  REQUIRE(first.size() == 1);
  CHECK(first[0].state == TaskState::killing);
  CHECK(apply(task_updated(container_id("a"), "TASK_RUNNING")).at(0).single);
  CHECK(state.needs_executors());
  apply(task_updated(container_id("b"), "TASK_FAILED"));
  CHECK_FALSE(state.needs_executors());
  CHECK(problems.empty());
}

TEST_CASE("the containers of a recorded pod have their declared host ports") {
  const auto ports_and_vips = [](const std::string& name) {
    Texts lines;
    for (const Task& task : recorded_definition(name).observation.tasks) {
      std::string& line = lines.emplace_back(summary({task}).front());
      for (const Port port : task.host_ports) line += ' ' + std::to_string(port.number());
    }
    return lines;
  };
  CHECK(ports_and_vips("pod-host").back().ends_with(" 31559 31560"));
  CHECK(ports_and_vips("pod-task-labels") ==
        Texts{"byindex.marathon:80>31319 31319", "byname.marathon:80>31320 31320"});
  CHECK(ports_and_vips("pod-overlay-labels") == Texts{"netindex.marathon:80>31153 31153"});
  CHECK(ports_and_vips("pod-overlay") ==
        Texts{"podnet.marathon:81>31805 31805", "podnet.marathon:80>80"});
}

TEST_CASE("a recorded subscription lists the executor of each pod") {
  for (const auto& line : muster::testing::read_history("pod-upgrade")) {
    if (line.at("kind") != "mesos_event" || line.at("data").at("type") != "SUBSCRIBED") continue;
    Problems problems;
    CHECK(MasterState{}.apply_event(serialize(line.at("data")), {}, problems)->tasks.size() == 4);
    CHECK(problems.empty());
    return;
  }
  FAIL("the recording has no subscription");
}
