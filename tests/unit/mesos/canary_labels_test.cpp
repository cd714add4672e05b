#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "base/canary_label.hpp"
#include "mesos/core/packed_task.hpp"
#include "mesos/core/task_labels.hpp"

namespace muster::mesos {
namespace {

/// Returns the canary percentage of a task with one port, followed by the kinds of its problems.
std::string canary_of(const std::vector<KeyedValue>& task_labels) {
  TaskInfo info;
  info.state = TaskState::running;
  info.host_ports = {*Port::from(31000)};
  for (const auto& [key, value] : task_labels)
    REQUIRE(parse_task_label(key, value, info).what.empty());
  Problems problems;
  Framework framework;
  framework.name = "other";
  const Task task = make_task({FrameworkId{"f"}, TaskId{"web-1"}}, PackedTask{info}.unpack(), {},
                              framework, &problems);
  const auto percent = canary_percent_of(task, task.ports.at(0).vips.at(0));
  std::string text = percent ? std::to_string(*percent) : "main";
  for (const Problem& problem : problems.kept()) text += ' ' + problem.kind;
  return text;
}

TEST_CASE("an invalid canary label is reported, and makes the task a standby") {
  for (const char* value : {"", "ten", "101", "266", "-1", "0.5", "1 0", "%", "/web:80"}) {
    CAPTURE(value);
    CHECK(canary_of({{"VIP_0", "/web:80"}, {"VIP_0_CANARY_PERCENT", value}}) == "0 vip_policy");
  }
  CHECK(canary_of({{"VIP_0", "/web:80"}, {"VIP_1_CANARY_PERCENT", "10"}}) == "0 vip_policy");
  CHECK(canary_of({{"vip_port0", "tcp://web:80"}, {"vip_port1_canary_percent", "10"}}) ==
        "0 vip_policy");
}

TEST_CASE("a canary with the option direct_return is reported, and keeps its share") {
  CHECK(canary_of({{"VIP_0", "/web:80"}, {"VIP_0_POLICY", "direct_return"}}) == "main");
  CHECK(canary_of({{"VIP_0", "/web:80"},
                   {"VIP_0_POLICY", "direct_return"},
                   {"VIP_0_CANARY_PERCENT", "10"}}) == "10 vip_policy");
  CHECK(canary_of({{"VIP_0", "/web:80"},
                   {"VIP_0_POLICY", "direct_return"},
                   {"VIP_0_CANARY_PERCENT", "0"}}) == "0");
}

TEST_CASE("a misspelled canary key is reported, and makes the task a standby") {
  for (const char* key :
       {"VIP_0_CANARY", "VIP_0_CANARY_PERCENTAGE", "VIP_0_CANARY-PERCENT", "VIP_0_CANARY_PERCENT ",
        " VIP_0_CANARY_PERCENT", "vip_port0_canary", "VIP0_CANARY", "VIP_0_CANARY_PCT",
        "VIP_0_CANARY_WEIGHT", "VIP_0_CANARY_SHARE", "VIP_0_CANARY_PRECENT",
        "VIP_0_CANARY_TRAFFIC_PERCENT", "vip_port0_canary_weight"}) {
    CAPTURE(key);
    CHECK(canary_of({{"VIP_0", "/web:80"}, {key, "5"}}) == "0 vip_policy");
  }
  for (const char* value : {"0.05", "200", "2.5%"}) {
    CAPTURE(value);
    CHECK(canary_of({{"VIP_0", "/web:80"}, {"VIP_0_CANARY_WEIGHT", value}}) == "0 vip_policy");
  }
  CHECK(canary_of({{"VIP_0", "/web:80"}, {"VIP_0_CANARY", "5"}, {"VIP_0_CANARY_PERCENT", "30"}}) ==
        "30 vip_policy");
}

TEST_CASE("other labels that mention a canary make no standby") {
  CHECK(canary_of({{"VIP_CANARY", "/web-canary:80"}}) == "main");
  CHECK(canary_of({{"VIP_0_CANARY_WEIGHT", "/web-canary:80"}}) == "main");
  CHECK(canary_of({{"VIP_0", "/web:80"}, {"VIP_0_CANARY", "2.1"}}).starts_with("main"));
  for (const char* key :
       {"vip_canary_enabled", "VIP_CANARY_ANALYSIS_MINUTES", "VIP_0_IS_CANARY",
        "vip_customers_canary", "VIP_0_CANARY_ENABLED", "vip_canary", "VIP_0_CANARY_DURATION",
        "VIP_0_CANARY_ERROR_PERCENT", "vip_canary_weight"}) {
    CAPTURE(key);
    CHECK(canary_of({{"VIP_0", "/web:80"}, {key, "0"}}).starts_with("main"));
  }
  CHECK(canary_of({{"VIP_0", "/web:80"}, {"canary", "true"}, {"canary_weight", "5"}}) == "main");
  CHECK(canary_of({{"VIP_0", "/web:80"}, {"HAPROXY_0_CANARY_PERCENT", "5"}}) == "main");
}

TEST_CASE("canary labels accept spaces, a percent sign and any letter case") {
  CHECK(canary_of({{"VIP_0", "/web:80"}}) == "main");
  for (const char* value : {"10", " 10\r\n", "10%", "10 %", "010"}) {
    CHECK(canary_of({{"VIP_0", "/web:80"}, {"vip_0_Canary_Percent", value}}) == "10");
  }
  CHECK(canary_of({{"vip_port0", "tcp://web:80"}, {"vip_port0_canary_percent", "100"}}) == "100");
}

}  // namespace
}  // namespace muster::mesos
