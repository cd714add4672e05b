#include "dev/apps/task_group.hpp"

#include <set>

#include <boost/json/parse.hpp>
#include <doctest/doctest.h>

#include "tests/unit/dev/life.hpp"

namespace json = boost::json;
using namespace muster::dev;

namespace {

constexpr const char* kPod = R"({"id": "/shop", "labels": {"MUSTER_GROUP": "secret"},
  "networks": [{"mode": "container/bridge"}], "containers": [
    {"name": "web", "resources": {"cpus": 1, "mem": 64}, "healthCheck": {"tcp": {"endpoint": "a"}},
     "endpoints": [{"name": "a", "containerPort": 80, "protocol": ["http"]}]},
    {"name": "admin", "resources": {"cpus": 1, "mem": 64}, "healthCheck": {"tcp": {"endpoint": "b"}},
     "endpoints": [{"name": "b", "containerPort": 81}]}]})";
constexpr const char* kFirstId = "shop.instance-4a8b.web.1";

Placement placement() {
  return {.node = 1, .host_ports = {31000, 31001}, .container_host = 2};
}

}  // namespace

TEST_CASE("a pod's labels and ports belong to its executor in every API") {
  const App pod = parse_apps(kPod)->apps.at(0);
  muster::testing::Life life;
  for (MesosTask& task : instance_tasks(pod, placement(), 1, kFirstId, life.agent)) {
    CHECK(task.labels.empty());
    CHECK(task.ports.empty());
    life.master.add_task(std::move(task));
  }
  for (TaskUpdate& update :
       instance_updates(pod, kFirstId, {.state = MesosState::running, .container_id = "ff00"})) {
    life.master.update_task(update.task_id, std::move(update.status));
  }
  const json::value labels = json::parse(R"([{"key": "MUSTER_GROUP", "value": "secret"}])");
  const MesosAgent& agent = life.master.agents().at(life.agent).info;

  const json::value master = json::parse(v0_state(life.master));
  CHECK(master.at_pointer("/frameworks/0/executors").as_array().size() == 1);
  CHECK(master.at_pointer("/frameworks/0/executors/0/labels") == labels);
  CHECK(master.at_pointer("/slaves/0/used_resources/ports") == "[31000-31001]");
  CHECK(master.at_pointer("/slaves/0/used_resources/mem").as_double() == 64 + 64 + 32);

  const json::value own = json::parse(v0_agent_state(life.master, agent, life.now));
  const json::value& executor = own.at_pointer("/frameworks/0/executors/0");
  CHECK(executor.at("id") == "instance-shop.4a8b");
  CHECK(executor.at("container") == "ff00");
  CHECK(executor.at("labels") == labels);
  CHECK(executor.at("tasks").as_array().size() == 2);

  const std::string pointer = "/get_executors/executors/0/executor_info/labels/labels";
  CHECK(json::parse(v1_get_executors(life.master)).at_pointer(pointer) == labels);
  CHECK(json::parse(v1_agent_get_state(life.master, agent.id)).at_pointer("/get_state" + pointer) ==
        labels);
}

TEST_CASE("each container of a pod has its own container ID and health") {
  const App pod = parse_apps(kPod)->apps.at(0);
  MesosStatus status{.state = MesosState::running, .container_id = "ff00"};
  std::set<std::string> ids{status.container_id};
  for (const TaskUpdate& update : instance_updates(pod, kFirstId, status)) {
    ids.insert(update.status.container_id);
  }
  CHECK(ids.size() == 3);

  status.reason = StatusReason::health_check_updated;
  status.healthy = false;
  const std::vector<TaskUpdate> updates = instance_updates(pod, kFirstId, status, 1);
  REQUIRE(updates.size() == 1);
  CHECK(updates[0].task_id == "shop.instance-4a8b.admin.1");
  CHECK(updates[0].status.healthy == false);
}

TEST_CASE("a pod's endpoint is forwarded over TCP unless it names UDP") {
  const App pod = parse_apps(kPod)->apps.at(0);
  const std::vector<PortForward> forwards = mesos_networks(pod, placement(), true).at(0).forwards;
  REQUIRE(forwards.size() == 2);
  CHECK(forwards[0].protocol == "tcp");
  CHECK(forwards[1].protocol == "tcp");
}

TEST_CASE("a pod's scheduling has the effect of the corresponding fields of an app") {
  const App pod = parse_apps(R"({"id": "/p", "containers": [{"name": "c"}], "scheduling": {
    "backoff": {"backoff": 2, "backoffFactor": 3, "maxLaunchDelay": 4},
    "upgrade": {"minimumHealthCapacity": 0.5, "maximumOverCapacity": 0},
    "killSelection": "OLDEST_FIRST", "unreachableStrategy": "disabled"}})")
                      ->apps.at(0);
  CHECK(pod.backoff_seconds == 2);
  CHECK(pod.backoff_factor == 3);
  CHECK(pod.max_launch_delay_seconds == 4);
  CHECK(pod.minimum_health_capacity == 0.5);
  CHECK(pod.maximum_over_capacity == 0);
  CHECK(pod.kills_oldest_first);
  CHECK_FALSE(pod.replaces_unreachable);
}
