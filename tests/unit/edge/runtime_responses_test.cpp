#include "edge/core/runtime_responses.hpp"

#include <doctest/doctest.h>

#include "edge/core/config_text.hpp"
#include "edge/core/traffic_counters.hpp"

using namespace muster;
using namespace muster::edge;

// Responses recorded from HAProxy 2.6.12.

TEST_CASE("edge responses: servers of unrelated backends are skipped") {
  const Backends found = parse_server_state(
      "1\n# be_id be_name srv_id srv_name srv_addr srv_op_state srv_admin_state srv_uweight "
      "srv_iweight srv_time_since_last_change srv_check_status srv_check_result srv_check_health "
      "srv_check_state srv_agent_state bk_f_forced_id srv_f_forced_id srv_fqdn srv_port srvrecord "
      "srv_use_ssl srv_check_port srv_check_addr srv_agent_addr srv_agent_port\n"
      "4 http_1 1 s1 127.0.0.1 2 4 1 1 2 1 0 0 8 0 0 0 - 18102 - 0 0 - - 0\n"
      "4 http_1 2 s2 0.0.0.0 0 5 1 1 6 1 0 0 8 0 0 0 - 0 - 0 0 - - 0\n"
      "4 http_1 3 s3 10.0.0.9 0 1 1 1 6 1 0 0 8 0 0 0 - 80 - 0 0 - - 0\n"
      "5 mine 1 s1 127.0.0.1 2 0 1 1 6 1 0 2 0 0 0 0 - 18101 - 0 0 - - 0\n\n");
  REQUIRE(found.size() == 1);
  const Slots& slots = found.at("http_1");
  REQUIRE(slots.size() == 3);
  CHECK(slots[0] == Slot{Endpoint::parse("127.0.0.1:18102"), true, false});
  CHECK(slots[1] == Slot{});
  CHECK(slots[2] == Slot{Endpoint::parse("10.0.0.9:80"), false, true});
}

TEST_CASE("edge responses: maps, the process, reloads") {
  CHECK(parse_map_response("0x5631d729b520 a.example/x;y=1 http_1|s\n\nnothing\n") ==
        Map{{"a.example/x;y=1", "http_1|s"}});
  const auto info = parse_process_info(
      "Name: HAProxy\nVersion: 2.6.12-1+deb12u4\nPid: 15120\n"
      "Uptime_sec: 8\ndescription: muster-0123\n");
  REQUIRE(info);
  CHECK(*info == ProcessInfo{15120, "2.6.12-1+deb12u4", "muster-0123", 8});
  CHECK_FALSE(parse_process_info("Unknown command\n"));
  CHECK(parse_reload_counts(
            "#<PID>          <type>          <reloads>       <uptime>        <version>\n"
            "15113           master          12 [failed: 3]  0d00h00m15s     2.6.12\n") ==
        ReloadCounts{12, 3});
  CHECK_FALSE(parse_reload_counts("Permission denied\n"));
}

TEST_CASE("edge responses: counters are read by column name") {
  const auto counts = parse_stats(
      "# pxname,svname,qcur,scur,stot,bin,bout,econ,wretr,hrsp_2xx,hrsp_5xx,rtime,\n"
      "http_1,BACKEND,1,2,30,158,370,4,5,6,7,8,\n\nshort,BACKEND\n");
  REQUIRE(counts.size() == 2);
  CHECK(counts[0].sessions == 3);
  CHECK(counts[0].total == 30);
  CHECK(counts[0].responses.at("5xx") == 7);
  CHECK(counts[0].response_milliseconds == 8);
  CHECK(counts[1].total == 0);
}

TEST_CASE("edge responses: a request that no instance responds to counts as 5xx") {
  TrafficCounters counters;
  counters.set_owners({{"http_1", {"/web", 0}}, {"tcp_1", {"/db", 0}}});
  const auto errors_after = [&](const std::string& row) {
    counters.add_backends(1, parse_stats("# pxname,dresp,hrsp_5xx,hrsp_other,cli_abrt,\n" + row +
                                         "\ntcp_1,9,,,9,\n"));
    const auto& responses = counters.totals().at({"/web", 0}).responses;
    CHECK(responses.size() == 1);
    return responses.at("5xx");
  };
  CHECK(errors_after("http_1,0,1,9,0,") == 1);     // unusual status codes
  CHECK(errors_after("http_1,9,1,9,0,") == 1);     // the operator's denials
  CHECK(errors_after("http_1,18,1,18,9,") == 1);   // denials and aborted uploads together
  CHECK(errors_after("http_1,18,1,18,99,") == 1);  // aborted downloads
  CHECK(errors_after("http_1,27,1,27,99,") == 10);
  CHECK(counters.totals().at({"/db", 0}).responses.empty());
}

TEST_CASE("edge responses: failed commands are detected") {
  CHECK(first_command_error(
            "IP changed from '0.0.0.0' to '10.0.0.1', port changed from '+0' to '80' by "
            "'stats socket command'\n\n\n")
            .empty());
  CHECK(first_command_error("nothing changed\n\n").empty());  // HAProxy 3
  CHECK(first_command_error("\n\nNo such server.\n\n") == "No such server.");
}

TEST_CASE("edge commands: keys are preserved, and lines fit HAProxy's buffer") {
  std::vector<std::string> commands;
  append_map("/f", {{"a/old", "x"}}, {{"a/p;q\\", "http_1"}}, commands);
  CHECK(commands == std::vector<std::string>{"add map /f a/p\\;q\\\\ http_1", "del map /f a/old"});
  const std::vector<std::string> many(1000, std::string(50, 'x'));
  const auto lines = batch_commands(many);
  CHECK(lines.size() > 1);
  for (const std::string& line : lines) CHECK(line.size() < 8192);
}

TEST_CASE("edge config: an app's name survives a round trip through HAProxy") {
  for (const char* app : {"/shop/web", "/a b|c;d:1", "/\xC3\xA4\n"}) {
    const AppPort port{app, 3};
    const std::string text = owner_text(port, true);
    CHECK(text.find_first_of(" ;\n") == std::string::npos);
    CHECK(parse_owner(text) == port);
  }
  for (const char* bad : {"", "x", "x:", "x:1a", "%4:0", "%zz:0"}) CHECK_FALSE(parse_owner(bad));
}
