#include <optional>
#include <simdjson.h>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "base/json/rescue.hpp"
#include "base/rng.hpp"
#include "cluster_text.hpp"
#include "mesos/core/agent_state.hpp"
#include "mesos/core/event.hpp"
#include "mesos/core/master_info.hpp"
#include "tests/support/seeds.hpp"

using namespace muster;
using namespace muster::mesos;
using namespace muster::mesos::testing;

// Invalid text in Mesos documents. Users supply it, and Mesos passes the bytes on unchanged.

namespace {

constexpr const char* kLatin = "\xE9";  // 'é' in ISO 8859-1
constexpr const char* kReplaced = "\xEF\xBF\xBD";

/// Returns a task with every field that muster reads, and some that it ignores.
std::string full_task() {
  return task_v0(
      {.ports =
           R"({"number":8080,"name":"http","protocol":"tcp","labels":{"labels":[{"key":"VIP_0","value":"/web:80"},{"key":"network-name","value":"dcos"}]}})",
       .container =
           R"({"type":"MESOS","mesos":{"image":{"name":"web"}},"network_infos":[{"name":"dcos","port_mappings":[{"host_port":31000,"container_port":8080,"protocol":"tcp"}]}]})",
       .networks = R"({"name":"dcos","ip_addresses":[{"ip_address":"9.0.1.6"}]})",
       .resources = "[31000-31000]",
       .labels = R"({"key":"vip_port0","value":"tcp://api:81"},{"key":"team","value":"kitchen"})",
       .extra = R"(,"role":"cook","user":"root")",
       .healthy = "true"});
}

constexpr std::string_view kFullAgent =
    R"({"id":"S0","hostname":"agent0.example","pid":"slave(1)@10.0.0.1:5051","attributes":{"rack":"r1"},"domain":{"fault_domain":{"region":{"name":"eu"},"zone":{"name":"a"}}}})";

/// One of the document formats that describe the same cluster.
struct Document {
  const char* name;
  std::string json;
  Result<Snapshot, ParseError> (*parse)(std::string_view);
};

Result<Snapshot, ParseError> from_event(std::string_view json) {
  auto event = parse_event(json);
  if (!event) return event.error();
  auto* snapshot = std::get_if<Snapshot>(&event->content);
  return snapshot != nullptr ? Result<Snapshot, ParseError>{std::move(*snapshot)}
                             : Result<Snapshot, ParseError>{ParseError::unexpected_shape};
}

std::vector<Document> documents() {
  const std::string agent =
      R"({"agent_info":{"attributes":[{"name":"rack","text":{"value":"r1"}}],)" +
      std::string{kFullAgent.substr(1, kFullAgent.find(",\"attributes\"") - 1)} + "}}";
  const std::string framework =
      R"({"framework_info":{"id":{"value":"F0"},"name":"marathon","principal":"boss","hostname":"h"}})";
  const std::string state = get_state(full_task(), agent, framework);
  return {
      {"/state", state_v0(full_task(), kFullAgent),
       [](std::string_view json) { return parse_state(json); }},
      {"GET_STATE", R"({"get_state":)" + state + "}",
       [](std::string_view json) { return parse_get_state(json); }},
      {"SUBSCRIBED", subscribed(state), from_event},
      {"an agent's /state",
       R"({"id":"S0","pid":"slave(1)@10.0.0.1:5051","hostname":"agent0.example","frameworks":[{"id":"F0","name":"marathon","hostname":"h","executors":[{"tasks":[)" +
           full_task() + "]}]}]}",
       [](std::string_view json) -> Result<Snapshot, ParseError> {
         auto parsed = parse_agent_state(json, {});
         if (!parsed) return parsed.error();
         return Snapshot{std::move(*parsed)};
       }}};
}

/// Returns the positions of the closing quotes of all string values, excluding keys.
std::vector<std::size_t> ends_of_texts(const std::string& json) {
  std::vector<std::size_t> ends;
  for (std::size_t open = json.find('"'); open != std::string::npos;) {
    const std::size_t close = json.find('"', open + 1);
    if (json[close + 1] != ':') ends.push_back(close);
    open = json.find('"', close + 1);
  }
  return ends;
}

bool is_valid_utf8(const std::string& text) {
  return simdjson::validate_utf8(text);
}

/// Checks that all text that reaches DNS, other nodes or JSON output is valid UTF-8.
void check_texts(const Snapshot& snapshot) {
  for (const Task& task : snapshot.observation.tasks) {
    for (const std::string& text :
         {task.id.str(), task.framework_id.str(), task.agent_id.str(), task.framework_name,
          task.name, task.discovery_name, task.agent_zone}) {
      CHECK(is_valid_utf8(text));
    }
    for (const TaskPort& port : task.ports)
      CHECK((is_valid_utf8(port.name) && is_valid_utf8(port.protocol)));
  }
  for (const Agent& agent : snapshot.observation.agents) {
    CHECK((is_valid_utf8(agent.id.str()) && is_valid_utf8(agent.hostname) &&
           is_valid_utf8(agent.zone)));
  }
  for (const Framework& framework : snapshot.observation.frameworks) {
    CHECK((is_valid_utf8(framework.id.str()) && is_valid_utf8(framework.name) &&
           is_valid_utf8(framework.hostname)));
  }
  for (const Master& master : snapshot.observation.masters.value_or(std::vector<Master>{})) {
    CHECK(is_valid_utf8(master.hostname));
  }
  for (std::size_t i = 0; i < snapshot.problems.kept().size(); ++i) {
    CHECK(is_valid_utf8(snapshot.problems.sentence(i)));
  }
}

}  // namespace

TEST_SUITE_BEGIN("mesos/core/text");

TEST_CASE("invalid UTF-8 in any field does not drop the task") {
  for (const Document& document : documents()) {
    CAPTURE(document.name);
    const auto clean = document.parse(document.json);
    REQUIRE(clean.has_value());
    REQUIRE(clean->observation.tasks.size() == 1);
    REQUIRE(clean->observation.tasks[0].ports.size() == 1);
    CHECK(clean->observation.tasks[0].ports[0].vips.size() == 2);
    for (const std::size_t at : ends_of_texts(document.json)) {
      for (const char* bad : {kLatin, R"(\udc00)", R"(\ud83d)", R"(\ud83dA)"}) {
        std::string json = document.json;
        if (json.substr(0, at).ends_with("SUBSCRIBED")) continue;  // would change the event type
        json.insert(at, bad);
        CAPTURE(json.substr(at > 40 ? at - 40 : 0, 50));
        const auto parsed = document.parse(json);
        REQUIRE(parsed.has_value());
        check_texts(*parsed);
        // A task with an invalid state cannot be kept.
        if (json.substr(0, at).ends_with("TASK_RUNNING")) continue;
        CHECK(parsed->observation.tasks.size() + parsed->tables.waiting.size() == 1);
      }
    }
  }
}

TEST_CASE("invalid UTF-8 in an ignored field changes nothing") {
  for (const Document& document : documents()) {
    CAPTURE(document.name);
    const auto clean = document.parse(document.json);
    for (const char* field : {"kitchen", "cook", "\"rack\",\"text\":{\"value\":\"r1", "boss"}) {
      const std::size_t at = document.json.find(field);
      if (at == std::string::npos) continue;
      CAPTURE(field);
      std::string json = document.json;
      json.insert(at + std::string_view{field}.size(), kLatin);
      const auto parsed = document.parse(json);
      REQUIRE(parsed.has_value());
      CHECK(parsed->observation == clean->observation);
      CHECK(parsed->problems.empty());
    }
  }
}

TEST_CASE("a task failure is applied even if its message is invalid UTF-8") {
  for (const char* message : {"exited: Caf\xE9", R"(exited: \udc00)"}) {
    const auto event = parse_event(
        task_updated("web.1", "TASK_FAILED",
                     R"("state":"TASK_FAILED","message":")" + std::string{message} + '"'));
    REQUIRE(event.has_value());
    const auto* update = std::get_if<TaskUpdated>(&event->content);
    REQUIRE(update != nullptr);
    CHECK(update->state == TaskState::failed);
    CHECK(update->key.task.str() == "web.1");
    CHECK(event->problems.empty());
  }
}

TEST_CASE("invalid UTF-8 in names becomes U+FFFD") {
  const auto snapshot = parse_state(
      state_v0(task_v0({.id = "caf\xE9.1", .ports = "{\"number\":31000,\"name\":\"th\xE9\"}"})));
  REQUIRE(snapshot.has_value());
  REQUIRE(snapshot->observation.tasks.size() == 1);
  CHECK(snapshot->observation.tasks[0].id.str() == std::string{"caf"} + kReplaced + ".1");
  CHECK(snapshot->observation.tasks[0].ports.at(0).name == std::string{"th"} + kReplaced);
  const auto master = parse_master_info(
      "{\"hostname\":\"caf\xE9\",\"address\":{\"ip\":\"10.0.0.1\",\"port\":5050}}");
  REQUIRE(master.has_value());
  CHECK(master->hostname == std::string{"caf"} + kReplaced);
}

TEST_CASE("the response to GET_MASTER identifies the leader") {
  CHECK(parse_get_master(
            R"({"type":"GET_MASTER","get_master":{"master_info":{"id":"b60db76d","ip":16777343,)"
            R"("pid":"master@10.0.0.1:5050","address":{"ip":"10.0.0.1","port":5050}}}})") ==
        MesosLeader{"b60db76d", "10.0.0.1:5050"});
  for (const char* bad :
       {"", "[]", R"({"get_master":5})", R"({"get_master":{"master_info":{}}})"}) {
    CHECK_FALSE(parse_get_master(bad).is_known());
  }
}

TEST_CASE("long text is truncated at character boundaries") {
  muster::testing::for_each_seed(50, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Rng rng{seed};
    const char* const characters[] = {"a", "\xC3\xA9", "\xE2\x82\xAC", "\xF0\x9F\x98\x80"};
    const auto name = [&] {
      std::string text;
      while (text.size() < 1010 + rng.below(30)) text += characters[rng.below(4)];
      return text;
    };
    std::string task = task_v0(
        {.ports = R"({"number":31000,"name":")" + name() + R"(","protocol":")" + name() + "\"}"});
    const std::string discovery = R"("discovery":{"name":"web)";
    task.insert(task.find(discovery) + discovery.size(), name());
    std::string state = state_v0(task);
    state.insert(state.find("m.example"), name());
    const auto snapshot = parse_state(state);
    REQUIRE(snapshot.has_value());
    REQUIRE(snapshot->observation.tasks.size() == 1);
    check_texts(*snapshot);
    CHECK(snapshot->observation.tasks[0].discovery_name.size() > 1000);
    const auto old = version_that_streams_less(R"({"version":"1.5.0)" + name() + "\"}");
    REQUIRE(old.has_value());
    CHECK(is_valid_utf8(*old));
  });
}

TEST_CASE("an invalid JSON value does not affect its siblings") {
  const std::string deep = std::string(100'000, '[') + std::string(100'000, ']');
  for (const std::string& bad :
       {std::string{"123456789012345678901234567890"}, std::string{"-99999999999999999999"},
        std::string{"1e999"}, std::string{"tru"}, std::string{"01"}, std::string{"[1 2]"},
        std::string{R"({"a":1,,})"}, std::string{"\"a\nb\""}, std::string{R"("\x")"}, deep}) {
    CAPTURE(bad.substr(0, 40));
    const auto snapshot = parse_state(state_v0(
        task_v0({.ports = R"({"number":31000,"x":)" + bad + "}", .extra = ",\"x\":" + bad}),
        R"({"x":)" + bad + "," + std::string{kAgentV0.substr(1)}));
    REQUIRE(snapshot.has_value());
    REQUIRE(snapshot->observation.tasks.size() == 1);
    CHECK(snapshot->observation.tasks[0].ports.size() == 1);
    CHECK(snapshot->problems.empty());
  }
}

TEST_CASE("rescue_json produces valid JSON") {
  struct Row {
    const char* json;
    std::optional<std::string> expected;
  };
  const Row rows[] = {
      {"", std::nullopt},
      {"{\"a\" 1}", std::nullopt},
      {"{\"a\":1", std::nullopt},
      {R"("a\)", std::nullopt},
      {"{ }", "{}"},
      {" {\"a\" : [ ] , \"b\" : { } }", R"({"a":[],"b":{}})"},
      {R"({"a":nul,"b":1.50,"c":[x,true]})", R"({"b":1.50,"c":[null,true]})"},
      {R"({"a":"\/\"\\\u00e9\ud83d\ude00"})", R"({"a":"\/\"\\\u00e9\ud83d\ude00"})"},
      {R"(["\ud83d","\ude00x","\q","\u00g0"])", R"(["\ufffd","\ufffdx","\ufffdq","\ufffdu00g0"])"},
      {"\"a\tb\"", R"("a\u0009b")"},
      {R"({"long":"0123456789012345678901234567890123456789","a":1})", R"({"a":1})"},
  };
  for (const Row& row : rows) {
    CAPTURE(row.json);
    CHECK(rescue_json(row.json, 40) == row.expected);
  }
}

TEST_CASE("a huge task is read without its huge parts, in little memory") {
  std::string numbers = "1";
  while (numbers.size() < std::size_t{12} << 20) numbers += ",1";
  const auto snapshot = parse_state(
      state_v0(task_v0({.extra = ",\"x\":[" + numbers + "]"}) + "," + task_v0({.id = "b"})));
  REQUIRE(snapshot.has_value());
  CHECK(snapshot->observation.tasks.size() == 2);
  REQUIRE(snapshot->problems.kept().size() == 1);
  CHECK(snapshot->problems.kept()[0].kind == "limit");
}

TEST_CASE("a task of 8 MiB is read whole, and of a larger one the parts up to 1 MiB") {
  constexpr std::size_t kTask = std::size_t{8} << 20;
  constexpr std::size_t kPart = std::size_t{1} << 20;
  const auto ports_of = [](std::size_t task_size, std::size_t discovery_size) {
    const std::string around = R"({"name":"web","ports":{"ports":[{"number":31000,"x":""}]}})";
    const std::string port =
        R"({"number":31000,"x":")" + std::string(discovery_size - around.size(), 'x') + "\"}";
    const std::size_t size = task_v0({.ports = port, .extra = R"(,"x":"")"}).size();
    const std::string fill = R"(,"x":")" + std::string(task_size - size, 'x') + '"';
    const std::string task = task_v0({.ports = port, .extra = fill});
    REQUIRE(task.size() == task_size);
    const auto snapshot = parse_state(state_v0(task));
    REQUIRE(snapshot.has_value());
    REQUIRE(snapshot->observation.tasks.size() == 1);
    CHECK(snapshot->problems.kept().size() == (task_size > kTask ? 1 : 0));
    return snapshot->observation.tasks[0].ports.size();
  };
  CHECK(ports_of(kTask, 2 * kPart) == 1);
  CHECK(ports_of(kTask + 1, kPart) == 1);
  CHECK(ports_of(kTask + 1, kPart + 1) == 0);
}

TEST_CASE("an error in all instances of an app is reported once and counted for each") {
  std::string tasks;
  for (int i = 0; i < 1200; ++i) {
    const std::string id = "web." + std::to_string(i);
    tasks +=
        task_v0(
            {.id = id,
             .ports = R"({"number":31000,"labels":{"labels":[{"key":"VIP_0","value":"/web"}]}})",
             .labels = R"({"key":"vip_port0","value":"web:80"})"}) +
        ",";
  }
  std::string other = task_v0({.id = "api.1", .ports = R"({"number":0.5})"});
  other.replace(other.find("\"name\":\"web\""), 12, "\"name\":\"api\"");
  const auto snapshot = parse_state(state_v0(tasks + other));
  REQUIRE(snapshot.has_value());
  const Problems& problems = snapshot->problems;
  REQUIRE(problems.kept().size() == 3);
  CHECK(problems.left_out() == 0);
  CHECK(problems.repeated().at("vip_label") == 2 * 1199);
  for (std::size_t i = 0; i < 3; ++i) {
    CHECK(!problems.sentence(i).contains("web."));
  }
}

TEST_SUITE_END();
