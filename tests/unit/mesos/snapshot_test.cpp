#include "mesos/core/snapshot.hpp"

#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "cluster_text.hpp"

using namespace muster;
using namespace muster::mesos;
using namespace muster::mesos::testing;

namespace {

Snapshot parse(const std::string& json, const KnownHosts& hosts = {}) {
  auto snapshot = parse_state(json, hosts);
  REQUIRE(snapshot.has_value());
  return std::move(*snapshot);
}

IpAddress ip(const char* text) {
  return *IpAddress::parse(text);
}

}  // namespace

TEST_SUITE_BEGIN("mesos/core/snapshot");

TEST_CASE("a document that is no state is refused as a whole") {
  for (const char* text : {"", "null", "[]", "{", "{\"frameworks\":[", "{} x", "404 Not Found.",
                           "<html></html>", "{\"slaves\":[}", "\"x\""}) {
    CAPTURE(text);
    CHECK(parse_state(text).error() == ParseError::not_json);
    CHECK(parse_get_state(text).error() == ParseError::not_json);
  }
  CHECK(parse_state("{\"error\":\"x\"}").error() == ParseError::unexpected_shape);
  CHECK(parse_get_state("{\"type\":\"GET_STATE\"}").error() == ParseError::unexpected_shape);
  CHECK(parse_get_state("{\"get_state\":5}").error() == ParseError::unexpected_shape);
}

TEST_CASE("a list of agents is read by itself, and a malformed one costs itself") {
  for (const char* text : {"", "null", "[]", "{\"get_agents\":{\"agents\":[", "{} x"}) {
    CAPTURE(text);
    CHECK(parse_get_agents(text).error() == ParseError::not_json);
  }
  CHECK(parse_get_agents("{}").error() == ParseError::unexpected_shape);
  CHECK(parse_get_agents(R"({"get_agents":[]})").error() == ParseError::unexpected_shape);
  CHECK(parse_get_agents(R"({"get_agents":{}})")->empty());
  const auto agents = parse_get_agents(
      R"({"type":"GET_AGENTS","get_agents":{"agents":[5,{"agent_info":{"id":{"value":"S1"},"hostname":)"
      R"("n1"},"pid":"slave(1)@10.0.0.1:5051"},{"agent_info":{}},{"agent_info":{"id":{"value":"S2"},)"
      R"("hostname":"n2"}}],"recovered_agents":[{"id":{"value":"S3"},"hostname":"10.0.0.3"}]}})");
  REQUIRE(agents.has_value());
  REQUIRE(agents->size() == 3);
  CHECK((*agents)[0].addresses == std::vector{ip("10.0.0.1")});
  CHECK((*agents)[1].hostname == "n2");
  CHECK((*agents)[1].addresses.empty());
  CHECK((*agents)[2].hostname == "10.0.0.3");  // a new leader has not heard of it yet
}

TEST_CASE("a malformed task, agent or framework costs itself alone") {
  const std::string good = task_v0({});
  for (const char* bad :
       {"null", "5", "[]", "{}", R"({"id":"x"})", R"({"id":{"value":7},"name":"x"})",
        R"({"id":"x","framework_id":"F0","slave_id":"S0","state":"TASK_FLYING","name":"x"})",
        R"({"id":"","framework_id":"F0","slave_id":"S0","state":"TASK_RUNNING","name":"x"})",
        "{\"id\":\"\xff\xfe\"}", R"({"id":"x" "name":1})", R"({"id":tru})"}) {
    CAPTURE(bad);
    const Snapshot snapshot = parse(state_v0(std::string{bad} + "," + good));
    CHECK(snapshot.observation.tasks.size() == 1);
    REQUIRE(snapshot.problems.kept().size() == 1);
    CHECK(snapshot.problems.kept()[0].kind == "task");
  }
  for (const char* bad : {"null", "{}", R"({"id":5})", "{\"hostname\":\"\xff\"}"}) {
    CAPTURE(bad);
    const Snapshot snapshot = parse(state_v0(good, std::string{bad} + "," + std::string{kAgentV0}));
    CHECK(snapshot.observation.tasks.size() == 1);
    REQUIRE(snapshot.problems.kept().size() == 1);
    CHECK(snapshot.problems.kept()[0].kind == "agent");
  }
  const Snapshot snapshot =
      parse(R"({"slaves":[],"frameworks":[7,{"name":"no id"},{"id":"F1","name":"ok"}]})");
  REQUIRE(snapshot.observation.frameworks.size() == 1);
  CHECK(snapshot.observation.frameworks[0].name == "ok");
  CHECK(snapshot.problems.kept().size() == 2);
}

TEST_CASE("labels that say how a task is reached from outside come along, and no others") {
  const Snapshot snapshot = parse(state_v0(task_v0(
      {.labels = R"({"key":"HAPROXY_GROUP","value":"external"},{"key":"owner","value":"me"})"})));
  REQUIRE(snapshot.observation.tasks.size() == 1);
  CHECK(*snapshot.observation.tasks[0].edge_labels == Labels{{"HAPROXY_GROUP", "external"}});
}

TEST_CASE("a task comes out as it was packed") {
  const Port port = *Port::from(31000);
  TaskInfo info;
  info.agent = AgentId{"S0"};
  info.name = std::string(300, 'n');
  info.discovery_name = "web";
  info.state = TaskState::killing;
  info.has_health_check = true;
  info.healthy = false;
  info.network = NetworkMode::container;
  info.ports = {{.name = "http",
                 .protocol = "tcp",
                 .number = port,
                 .scope = PortScope::host,
                 .network_name = "dcos",
                 .vips = {{"VIP_0", "/web:80"}},
                 .policies = {{"VIP_0", "locality=zone"}}}};
  info.host_ports = {port, *Port::from(65535)};
  info.chosen_vips = {{{1, {}}, Protocol::udp, "udp://dns:53"}};
  info.chosen_policies = {{{1, {}}, "random"}};
  info.vips = {{"VIP_1", "/own:1"}};
  info.policies = {{"VIP_1", "random"}};
  info.container_mappings = {{port, *Port::from(8080), Protocol::tcp}};
  info.status_mappings = {{port, *Port::from(80), std::nullopt}};
  info.addresses = {{ip("9.0.0.2"), "dcos"}, {ip("fd01::2"), {}}};
  info.edge_labels = Shared{Labels{{"HAPROXY_GROUP", "external"}, {"HAPROXY_0_VHOST", {}}}};
  const TaskInfo out = PackedTask{info}.unpack();

  const TaskKey key{FrameworkId{"F0"}, TaskId{"web.1"}};
  const Agent agent{info.agent, "n0", {ip("10.0.0.1")}, {}};
  const Framework framework{key.framework, "marathon", {}, {}};
  const Task task = make_task(key, out, agent, framework, nullptr);
  CHECK(task == make_task(key, info, agent, framework, nullptr));
  CHECK(task.ports.size() == 2);
  CHECK(*task.edge_labels == *info.edge_labels);
  CHECK(out.ports[0].policies[0].value == "locality=zone");
  CHECK(out.chosen_policies[0].port == info.chosen_policies[0].port);
  CHECK(out.vips[0].value == "/own:1");
  CHECK(out.policies[0].key == "VIP_1");
  CHECK(out.status_mappings == info.status_mappings);
  CHECK(out.addresses == info.addresses);
}

TEST_CASE("a state gives tasks, agents, frameworks and the leader") {
  const Snapshot snapshot = parse(state_v0(task_v0({.resources = "[31000-31001]"})));
  const Observation& seen = snapshot.observation;
  CHECK(seen.snapshot);
  CHECK_FALSE(seen.recovering);
  CHECK_FALSE(snapshot.not_leading);
  REQUIRE(seen.tasks.size() == 1);
  const Task& task = seen.tasks[0];
  CHECK(task.id.str() == "web.1");
  CHECK(task.framework_name == "marathon");
  CHECK(task.discovery_name == "web");
  CHECK(task.state == TaskState::running);
  CHECK(task.health == Health::unchecked);
  CHECK(task.agent_addresses == std::vector{ip("10.0.0.1")});
  CHECK(task.addresses == std::vector{ip("10.0.0.1")});
  CHECK(task.host_ports.size() == 2);
  REQUIRE(seen.agents.size() == 1);
  CHECK(seen.agents[0].port == Port::from(5051));
  REQUIRE(seen.frameworks.size() == 1);
  CHECK(seen.frameworks[0].endpoint == Endpoint::parse("10.0.0.8:8080"));
  REQUIRE(seen.masters.has_value());
  CHECK(*seen.masters == std::vector{Master{*Endpoint::parse("10.0.0.9:5050"), "m.example", true}});
}

TEST_CASE("members may come in any order") {
  const Snapshot snapshot =
      parse(R"({"frameworks":[{"tasks":[)" + task_v0({}) +
            R"(],"name":"marathon","id":"F0"}],"slaves":[)" + std::string{kAgentV0} + "]}");
  CHECK(snapshot.observation.tasks.size() == 1);
  CHECK(snapshot.problems.empty());
}

TEST_CASE("states decide what runs, not the list a task is in") {
  struct Row {
    const char* state;
    bool runs;
    GoneReason reason;
  };
  const Row rows[] = {
      {"TASK_STAGING", true, {}},
      {"TASK_STARTING", true, {}},
      {"TASK_RUNNING", true, {}},
      {"TASK_KILLING", true, {}},
      {"TASK_FINISHED", false, GoneReason::terminal},
      {"TASK_FAILED", false, GoneReason::terminal},
      {"TASK_KILLED", false, GoneReason::terminal},
      {"TASK_ERROR", false, GoneReason::terminal},
      {"TASK_DROPPED", false, GoneReason::terminal},
      {"TASK_GONE", false, GoneReason::terminal},
      {"TASK_GONE_BY_OPERATOR", false, GoneReason::terminal},
      {"TASK_LOST", false, GoneReason::lost},
      {"TASK_UNREACHABLE", false, GoneReason::lost},
      {"TASK_UNKNOWN", false, GoneReason::lost},
  };
  for (const Row& row : rows) {
    CAPTURE(row.state);
    const Observation seen = parse(state_v0(task_v0({.state = row.state}))).observation;
    CHECK(seen.tasks.size() == (row.runs ? 1 : 0));
    REQUIRE(seen.tasks_gone.size() == (row.runs ? 0 : 1));
    if (!row.runs) CHECK(seen.tasks_gone[0].reason == row.reason);
  }
}

TEST_CASE("of completed tasks only those that say how they ended have ended") {
  const auto gone = [](const std::string& completed, const std::string& running = "") {
    return parse(R"({"slaves":[)" + std::string{kAgentV0} +
                 R"(],"frameworks":[{"id":"F0","name":"m","tasks":[)" + running +
                 R"(],"completed_tasks":[)" + completed + "]}]}")
        .observation.tasks_gone;
  };
  const auto killed = gone(task_v0({.state = "TASK_KILLED"}));
  REQUIRE(killed.size() == 1);
  CHECK(killed[0].reason == GoneReason::terminal);
  for (const char* state : {"TASK_RUNNING", "TASK_LOST", "TASK_UNREACHABLE", "TASK_NEW_KIND"}) {
    CAPTURE(state);
    CHECK(gone(task_v0({.state = state})).empty());
  }
  CHECK(gone(task_v0({.state = "TASK_KILLED"}), task_v0({})).empty());  // it runs again
}

TEST_CASE("a framework that was removed is gone, in either spelling, unless it is there again") {
  const auto gone = [](Result<Snapshot, ParseError> snapshot) {
    REQUIRE(snapshot.has_value());
    return snapshot->observation.frameworks_gone;
  };
  const std::vector<FrameworkId> removed{FrameworkId{"F1"}};
  CHECK(gone(parse_state(
            R"({"slaves":[],"frameworks":[{"id":"F0","name":"m"}],"completed_frameworks":[
      {"id":"F1","name":"old","tasks":[{"id":"t"}]},{"id":"F0","name":"m"},{"id":7},3]})")) ==
        removed);
  // To an agent it is over when nothing of it is left there.
  CHECK(gone(parse_state(R"({"id":"S1","pid":"slave(1)@10.0.0.1:5051","frameworks":[],
      "completed_frameworks":[{"id":"F1","name":"m"}]})"))
            .empty());
  CHECK(gone(parse_get_state(R"({"type":"GET_STATE","get_state":{"get_frameworks":{
      "frameworks":[{"framework_info":{"id":{"value":"F0"},"name":"m"}}],
      "completed_frameworks":[{"framework_info":{"id":{"value":"F1"},"name":"old"}},
                              {"framework_info":{"id":{"value":"F0"},"name":"m"}}]}}})")) ==
        removed);
}

TEST_CASE("completed tasks that read as running, and unreachable ones, are not there") {
  const std::string state =
      R"({"slaves":[)" + std::string{kAgentV0} +
      R"(],"frameworks":[{"id":"F0","name":"m","tasks":[],"completed_tasks":[)" + task_v0({}) +
      R"(],"unreachable_tasks":[)" + task_v0({}) +
      R"(]}],"completed_frameworks":[{"id":"F1","name":"m","tasks":[)" + task_v0({}) + "]}]}";
  const Snapshot snapshot = parse(state);
  CHECK(snapshot.observation.tasks.empty());
  CHECK(snapshot.observation.tasks_gone.empty());
  CHECK(snapshot.observation.frameworks.size() == 1);
}

TEST_CASE("health is that of the newest status") {
  const auto health = [](const std::string& statuses, bool check) {
    const std::string extra = check ? R"(,"health_check":{"type":"TCP"})" : "";
    std::string task = task_v0({.extra = extra});
    const auto at = task.find("\"statuses\":[") + 12;
    task.replace(at, task.find("],\"labels\"") - at, statuses);
    return parse(state_v0(task)).observation.tasks.at(0).health;
  };
  const std::string good = R"({"state":"TASK_RUNNING","timestamp":2,"healthy":true})";
  const std::string bad = R"({"state":"TASK_RUNNING","timestamp":3,"healthy":false})";
  const std::string none = R"({"state":"TASK_RUNNING","timestamp":1})";
  CHECK(health(none, false) == Health::unchecked);
  CHECK(health(none, true) == Health::pending);
  CHECK(health("", true) == Health::pending);
  CHECK(health(none + "," + good, true) == Health::healthy);
  CHECK(health(bad + "," + good, true) == Health::unhealthy);
  CHECK(health(good + "," + bad + "," + none, false) == Health::unhealthy);
  const std::string killing = R"(,{"state":"TASK_KILLING","timestamp":4})";
  CHECK(health(good + killing, true) == Health::healthy);
  CHECK(health(bad + killing, true) == Health::unhealthy);
  CHECK(health(none + killing, true) == Health::pending);
}

TEST_CASE("addresses are those of the newest RUNNING status that has networks") {
  const auto addresses = [](const std::string& statuses) {
    std::string task = task_v0({});
    const auto at = task.find("\"statuses\":[") + 12;
    task.replace(at, task.find("],\"labels\"") - at, statuses);
    return parse(state_v0(task)).observation.tasks.at(0).addresses;
  };
  const auto status = [](const char* state, int time, const std::string& networks) {
    return std::string{"{\"state\":\""} + state + "\",\"timestamp\":" + std::to_string(time) +
           ",\"container_status\":{\"network_infos\":[" + networks + "]}}";
  };
  const std::string agent = R"({"ip_addresses":[{"ip_address":"10.0.0.1"}]})";
  const std::string old = R"({"ip_addresses":[{"ip_address":"9.0.0.1"}]})";
  const std::string now =
      R"({"ip_addresses":[{"ip_address":"9.0.0.2"},{"ip_address":"9.0.0.2"},{"ip_address":"fd01::2/64"}]})";
  const std::vector expected{ip("9.0.0.2"), ip("fd01::2")};
  CHECK(addresses(status("TASK_STARTING", 1, agent)).empty());
  CHECK(addresses(status("TASK_STARTING", 1, agent) + "," + status("TASK_RUNNING", 2, now)) ==
        expected);
  CHECK(addresses(status("TASK_RUNNING", 3, now) + "," + status("TASK_RUNNING", 2, old)) ==
        expected);
  CHECK(addresses(status("TASK_RUNNING", 2, now) + "," + status("TASK_RUNNING", 3, "")) ==
        expected);
  CHECK(addresses(status("TASK_RUNNING", 2, now) + "," + status("TASK_KILLING", 3, agent)) ==
        expected);
  CHECK(addresses(status("TASK_RUNNING", 1, R"({"ip_address":"9.0.0.2"})")) ==
        std::vector{ip("9.0.0.2")});
}

TEST_CASE("an address that cannot be one costs itself alone") {
  for (const char* bad : {"x", "0.0.0.0", "224.0.0.1", "fe80::1", "300.1.1.1", "1.2.3.4.5"}) {
    CAPTURE(bad);
    const std::string networks = R"({"ip_addresses":[{"ip_address":")" + std::string{bad} +
                                 R"("},{"ip_address":"9.0.0.2"}]})";
    const Snapshot snapshot = parse(state_v0(task_v0({.networks = networks})));
    CHECK(snapshot.observation.tasks.at(0).addresses == std::vector{ip("9.0.0.2")});
    REQUIRE(snapshot.problems.kept().size() == 1);
    CHECK(snapshot.problems.kept()[0].kind == "address");
  }
}

TEST_CASE("an agent's address is in its pid, else its hostname if that is one") {
  struct Row {
    const char* pid;
    const char* hostname;
    std::vector<IpAddress> addresses;
  };
  const Row rows[] = {
      {"slave(1)@10.0.0.1:5051", "any.name", {ip("10.0.0.1")}},
      {"slave(1)@[fd01::5]:5051", "any.name", {ip("fd01::5")}},
      {"slave(1)@10.0.0.1:5051", "10.0.0.2", {ip("10.0.0.1")}},
      {"slave(1)@0.0.0.0:5051", "10.0.0.2", {ip("10.0.0.2")}},
      {"slave(1)@name:5051", "10.0.0.2", {ip("10.0.0.2")}},
      {"", "fd01::7", {ip("fd01::7")}},
      {"", "known.name", {ip("10.7.7.7")}},
      {"garbage", "unknown.name", {}},
  };
  const KnownHosts hosts{{"known.name", {ip("10.7.7.7")}}};
  for (const Row& row : rows) {
    CAPTURE(row.pid);
    const std::string agent =
        R"({"id":"S0","hostname":")" + std::string{row.hostname} + R"(","pid":")" + row.pid + "\"}";
    const Snapshot snapshot = parse(state_v0(task_v0({}), agent), hosts);
    CHECK(snapshot.observation.agents.at(0).addresses == row.addresses);
    CHECK(snapshot.observation.tasks.at(0).agent_addresses == row.addresses);
  }
}

TEST_CASE("agents that have not come back are not agents, but mean that the master recovers") {
  const Snapshot snapshot = parse(
      R"({"slaves":[],"frameworks":[],"recovered_slaves":[{"id":"S0","hostname":"10.0.0.1"}]})");
  CHECK(snapshot.observation.recovering);
  CHECK(snapshot.observation.agents.empty());
}

TEST_CASE("a master that does not lead is known by its own word") {
  const auto not_leading = [](const char* leader) {
    return parse(R"({"pid":"master@10.0.0.1:5050",)" + std::string{leader} +
                 R"("slaves":[],"frameworks":[]})")
        .not_leading;
  };
  CHECK(not_leading(R"("leader":"master@10.0.0.2:5050",)"));
  CHECK(not_leading(""));
  CHECK_FALSE(not_leading(R"("leader":"master@10.0.0.1:5050",)"));
}

TEST_CASE("a task of an unknown agent waits, and says so") {
  const Snapshot snapshot = parse(state_v0(task_v0({.agent = "S9"}) + "," + task_v0({.id = "b"})));
  CHECK(snapshot.observation.tasks.size() == 1);
  CHECK(snapshot.tables.waiting.size() == 1);
  REQUIRE(snapshot.problems.kept().size() == 1);
  CHECK(snapshot.problems.kept()[0].kind == "waiting");
}

TEST_CASE("a task named twice counts where it runs") {
  const Observation seen =
      parse(state_v0(task_v0({.state = "TASK_FAILED"}) + "," + task_v0({}))).observation;
  CHECK(seen.tasks.size() == 1);
  CHECK(seen.tasks_gone.empty());
}

TEST_CASE("frameworks of one name are two, and so are their tasks of one id") {
  const Snapshot snapshot =
      parse(R"({"slaves":[)" + std::string{kAgentV0} +
            R"(],"frameworks":[{"id":"F0","name":"marathon","tasks":[)" + task_v0({}) +
            R"(]},{"id":"F1","name":"marathon","tasks":[)" + task_v0({.framework = "F1"}) + "]}]}");
  CHECK(snapshot.problems.empty());
  REQUIRE(snapshot.observation.tasks.size() == 2);
  CHECK(snapshot.observation.tasks[0].id == snapshot.observation.tasks[1].id);
  CHECK(snapshot.observation.tasks[0].framework_id != snapshot.observation.tasks[1].framework_id);
  CHECK(snapshot.observation.frameworks.size() == 2);
}

TEST_CASE("an id that is there twice is one thing") {
  const std::string agents = std::string{kAgentV0} + "," + std::string{kAgentV0};
  const Snapshot snapshot = parse(state_v0(task_v0({}) + "," + task_v0({}), agents));
  CHECK(snapshot.observation.agents.size() == 1);
  CHECK(snapshot.observation.tasks.size() == 1);
  const Snapshot frameworks =
      parse(R"({"slaves":[],"frameworks":[{"id":"F0","name":"a"},{"id":"F0","name":"a"}]})");
  CHECK(frameworks.observation.frameworks.size() == 1);
}

TEST_CASE("brackets a million deep cost the field they are in, or the reply, and no stack") {
  constexpr std::size_t depth = 1'000'000;
  const std::string opened(depth, '[');
  const std::string bomb = opened + std::string(depth, ']');
  const Snapshot snapshot =
      parse(state_v0(task_v0({.id = "bad", .extra = ",\"x\":" + bomb}) + "," + task_v0({})));
  REQUIRE(snapshot.observation.tasks.size() == 2);
  CHECK(snapshot.observation.tasks[0].id.str() == "bad");
  CHECK(snapshot.problems.empty());
  const std::string whole = task_v0({.id = "bad"});
  const Snapshot unnamed = parse(state_v0("{\"id\":" + bomb + whole.substr(11)));
  CHECK(unnamed.observation.tasks.empty());
  CHECK(unnamed.problems.kept().size() == 1);
  CHECK(parse(R"({"x":)" + bomb + "," + state_v0(task_v0({})).substr(1)).observation.tasks.size() ==
        1);
  CHECK(parse_state(R"({"frameworks":)" + opened).error() == ParseError::not_json);
}

TEST_CASE("an agent that drains, is deactivated or does not answer keeps its tasks") {
  for (const char* more :
       {R"("active":false)", R"("active":false,"deactivated":true)",
        R"("active":true,"drain_info":{"state":"DRAINING","config":{"mark_gone":true}})"}) {
    CAPTURE(more);
    std::string agent{kAgentV0};
    agent.insert(agent.size() - 1, std::string{","} + more);
    const Snapshot snapshot = parse(state_v0(task_v0({}), agent));
    CHECK(snapshot.problems.empty());
    CHECK(snapshot.observation.agents.size() == 1);
    CHECK(snapshot.observation.tasks.size() == 1);
  }
}

TEST_CASE("an agent's own state has the agent and the tasks of its executors") {
  const Snapshot snapshot = parse(
      R"({"id":"S0","hostname":"10.0.0.1","pid":"slave(1)@10.0.0.1:5051","frameworks":[{"id":"F0","name":"m","executors":[{"tasks":[)" +
      task_v0({}) + R"(],"completed_tasks":[)" + task_v0({.id = "old"}) + "]}]}]}");
  CHECK(snapshot.observation.agents.size() == 1);
  CHECK(snapshot.observation.tasks.size() == 1);
  CHECK_FALSE(snapshot.not_leading);
}

TEST_CASE("the same cluster in both spellings gives the same tasks") {
  const std::string v1 =
      R"({"type":"GET_STATE","get_state":)" +
      get_state(task_v1("web.1", "TASK_STAGING"), agent_v1("S0", "slave(1)@10.0.0.1:5051"),
                framework_v1("F0", "marathon")) +
      "}";
  std::string v0_task =
      R"({"id":"web.1","name":"web","framework_id":"F0","slave_id":"S0","state":"TASK_STAGING","discovery":{"name":"web","ports":{"ports":[{"number":31000,"protocol":"tcp","labels":{"labels":[{"key":"VIP_0","value":"/web:80"}]}}]}}})";
  const auto from_v1 = parse_get_state(v1);
  REQUIRE(from_v1.has_value());
  CHECK(from_v1->observation.tasks == parse(state_v0(v0_task)).observation.tasks);
  CHECK(from_v1->problems.empty());
}

TEST_CASE("a master that shows no task though resources are in use is blind, and says nothing") {
  const auto agent = [](const char* member) {
    return std::string{R"({"id":"S0","hostname":"h","pid":"slave(1)@10.0.0.1:5051",)"} + member +
           "}";
  };
  const std::string busy =
      agent(R"("used_resources":{"disk":0.0,"cpus":0.05,"ports":"[31000-31000]"})");
  const std::string idle = agent(R"("used_resources":{"disk":0.0,"mem":0.0,"cpus":0.0})");
  const Snapshot blind = parse(state_v0("", busy));
  CHECK(blind.blind);
  CHECK(blind.observation.recovering);
  REQUIRE(blind.problems.kept().size() == 1);
  CHECK(blind.problems.kept()[0].kind == "credentials");
  CHECK_FALSE(parse(state_v0(task_v0({}), busy)).blind);
  CHECK_FALSE(parse(state_v0(task_v0({.state = "TASK_FINISHED"}), busy)).blind);
  CHECK_FALSE(parse(state_v0("", idle)).blind);
  CHECK_FALSE(parse(state_v0("")).blind);

  const auto get = [](const std::string& agents, const char* executors) {
    std::string text = R"({"get_state":)" + get_state("", agents, "") + "}";
    text.replace(text.find("\"get_executors\":{}"), 18, executors);
    auto snapshot = parse_get_state(text);
    REQUIRE(snapshot.has_value());
    return snapshot->blind;
  };
  const std::string allocated =
      R"({"agent_info":{"id":{"value":"S0"},"hostname":"h"},"allocated_resources":[{"name":"cpus"}]})";
  CHECK(get(allocated, R"("get_executors":{"executors":[]})"));
  CHECK_FALSE(get(allocated, R"("get_executors":{"executors":[{}]})"));
  CHECK_FALSE(get(agent_v1("S0", "slave(1)@10.0.0.1:5051"), R"("get_executors":{})"));
}

TEST_SUITE_END();
