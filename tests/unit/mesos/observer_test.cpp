#include "mesos/io/observer.hpp"

#include <filesystem>
#include <string>

#include <doctest/doctest.h>

#include "cluster_text.hpp"
#include "observer_fixture.hpp"
#include "tests/support/golden.hpp"
#include "tests/support/test_folder.hpp"

using namespace muster;
using namespace muster::mesos;
using namespace muster::mesos::testing;

namespace {

const std::string kAgent = agent_v1("S0", "slave(1)@10.0.0.1:5051");
const std::string kFramework = framework_v1("F0", "marathon");

std::string first_record(std::string_view tasks = "") {
  return record(subscribed(get_state(tasks, kAgent, kFramework)));
}

const std::string kHeartbeat = record(R"({"type":"HEARTBEAT"})");

Reply streaming(std::string records, bool hang = true) {
  return {{stream_head(), chunk(records)}, hang};
}

Reply having(const std::string& agents) {
  return streaming(record(subscribed(get_state("", agents, kFramework))));
}

/// What GET_AGENTS answers.
Reply listing(const std::string& agents) {
  return {{answer("200 OK", "", R"({"get_agents":{"agents":[)" + agents + "]}}")}};
}

std::string polled(std::string_view id) {
  return state_v0(task_v0({.id = id}));
}

Reply redirect_to(const ScriptedMaster& master) {
  const std::string to = "Location: //127.0.0.1:" + std::to_string(master.port()) + "\r\n";
  return {{answer("307 Temporary Redirect", to, "")}};
}

bool contains(const std::string& text, std::string_view part) {
  return text.find(part) != std::string::npos;
}

}  // namespace

TEST_SUITE_BEGIN("mesos/io/observer");

TEST_CASE("a master's URL is http or https with host and port, or says what is wrong") {
  const char* const invalid[] = {
      "",
      "leader.mesos:5050",
      "http://leader.mesos",
      "http://leader.mesos:0",
      "http://leader.mesos:99999",
      "http://:5050",
      "ftp://leader.mesos:21",
      "zk://10.0.0.1:2181/mesos",
      "http://user:secret@leader.mesos:5050",
      "http://leader.mesos:5050/state",
      "http://leader.mesos:5050?x",
      "http://leader mesos:5050",
  };
  std::string errors;
  for (const char* text : invalid) {
    CAPTURE(text);
    const auto url = MasterUrl::parse(text);
    REQUIRE_FALSE(url.has_value());
    CHECK_FALSE(contains(url.error(), "\n"));
    errors += url.error() + '\n';
  }
  muster::testing::check_golden("mesos-master-url-errors", errors);
  for (const char* text :
       {"http://leader.mesos:5050", "https://10.0.0.1:5050", "http://[fd01::1]:5050"}) {
    const auto url = MasterUrl::parse(text);
    REQUIRE(url.has_value());
    CHECK(to_string(*url) == text);
  }
  CHECK(MasterUrl::parse("http://[fd01::1]:5050/")->host == "fd01::1");
}

TEST_CASE("the stream is asked for as Mesos wants it, and told event by event") {
  Observed observed;
  observed.master().script = {streaming(first_record(task_v1("a", "TASK_RUNNING")) + kHeartbeat +
                                        record(task_added(task_v1("b", "TASK_STAGING"))))};
  observed.start();
  REQUIRE(observed.until([&] { return observed.seen.size() == 2; }));
  CHECK(observed.seen[0].snapshot);
  CHECK(observed.seen[0].tasks.size() == 1);
  REQUIRE(observed.seen[0].masters.has_value());
  REQUIRE(observed.seen[0].masters->size() == 1);
  CHECK(observed.seen[0].masters->front().leading);
  CHECK(observed.seen[0].masters->front().endpoint.port.number() == observed.master().port());
  CHECK_FALSE(observed.seen[1].snapshot);
  CHECK(observed.seen[1].tasks.at(0).id.str() == "b");

  const std::string& request = observed.master().requests.at(0);
  CHECK(request.starts_with("POST /api/v1 HTTP/1.1\r\n"));
  CHECK(contains(request, "\r\nAccept: application/json\r\n"));
  CHECK(contains(request, "\r\nContent-Type: application/json\r\n"));
  CHECK(contains(request, "\r\nHost: 127.0.0.1:"));
  CHECK_FALSE(contains(request, "Authorization"));
  CHECK(request.ends_with("\r\n\r\n{\"type\":\"SUBSCRIBE\"}"));
  const Observer::Status& status = observed.observer->status();
  CHECK(status.state == mesos::SessionState::subscribed);
  CHECK(status.master == "127.0.0.1:" + std::to_string(observed.master().port()));
  CHECK(status.last_error.empty());
  CHECK(status.tasks == 2);
  CHECK(status.agents == 1);
  CHECK(observed.counts("muster_mesos_events_total{type=\"HEARTBEAT\"} 1"));
  CHECK(observed.counts("muster_mesos_tasks 2"));
  CHECK(observed.counts("muster_mesos_subscribed 1"));

  observed.observer->set_active(false);
  REQUIRE(observed.until([&] { return status.state == mesos::SessionState::idle; }));
  CHECK(observed.counts("muster_mesos_tasks 0"));  // others know, and it may change
  CHECK(observed.counts("muster_mesos_subscribed 0"));
  CHECK(status.tasks == 0);
}

TEST_CASE("a new pod is reported once its labels are known") {
  Observed observed;
  const std::string uuid = "5a5e072c-03cc-11f2-9901-e60131989980";
  std::string task = task_v1("shop.instance-" + uuid + ".web.1", "TASK_RUNNING");
  task.insert(1, R"("executor_id":{"value":"instance-shop.)" + uuid + "\"},");
  const std::string executors =
      R"("get_executors":{"executors":[{"executor_info":{"executor_id":{"value":"instance-shop.)" +
      uuid + R"("},"labels":{"labels":[{"key":"MUSTER_SINGLE","value":"true"}]}}}]})";
  auto& script = observed.master().script;
  script = {streaming(first_record() + record(task_added(task)))};
  SUBCASE("from GET_EXECUTORS") {
    script.push_back({{answer("200 OK", "", '{' + executors + '}')}});
  }
  SUBCASE("from a new subscription, if that call fails") {
    std::string state = get_state(task, kAgent, framework_v1("F0", "marathon"));
    state.insert(1, executors + ',');
    script.push_back({{answer("403 Forbidden", "", "")}});
    script.push_back(streaming(record(subscribed(state))));
  }
  observed.start();
  REQUIRE(observed.until([&] { return observed.seen.size() == 2; }));
  CHECK(observed.master().requests.at(1).ends_with(R"({"type":"GET_EXECUTORS"})"));
  CHECK(observed.seen[1].tasks.at(0).single);
}

TEST_CASE("other nodes are told where a master on this machine is, not that it is on loopback") {
  Observed observed;
  observed.options.masters = {*MasterUrl::parse(observed.master().url()),
                              *MasterUrl::parse("http://10.0.0.2:5050")};
  SUBCASE("by its stream") {
    observed.master().script = {streaming(first_record())};
  }
  SUBCASE("by its state") {
    observed.options.mode = ObserverOptions::Mode::poll;
    const std::string port = std::to_string(observed.master().port());
    observed.master().script = {
        {{answer("200 OK", "", R"({"slaves":[],"leader":"master@127.0.0.1:)" + port + "\"}")}}};
  }
  observed.start();
  observed.observer->set_own_address(*IpAddress::parse("10.0.0.1"));
  REQUIRE(observed.until([&] { return !observed.seen.empty(); }));
  const Port port = *Port::from(observed.master().port());
  CHECK(observed.seen[0].masters ==
        std::vector{Master{{*IpAddress::parse("10.0.0.1"), port}, "", true},
                    Master{*Endpoint::parse("10.0.0.2:5050"), "10.0.0.2", false}});
}

TEST_CASE("an agent that the master no longer lists is absent, though no event said so") {
  Observed observed;
  observed.options.agents_interval = Duration{10};
  const std::string other = agent_v1("S1", "slave(1)@10.0.0.2:5051");
  observed.master().script = {
      having(kAgent + "," + other),  {{answer("503 Service Unavailable", "", "")}},
      listing(other + "," + kAgent), listing(kAgent),
      streaming(first_record()),     listing(kAgent)};
  observed.start();
  REQUIRE(observed.until([&] { return observed.seen.size() == 2; }));
  CHECK(observed.seen[0].agents.size() == 2);
  CHECK(observed.seen[1].snapshot);
  CHECK(observed.seen[1].agents.size() == 1);
  CHECK(observed.observer->status().last_error.empty());
  REQUIRE(observed.until([&] { return observed.master().requests.size() >= 8; }));
  CHECK(observed.seen.size() == 2);
}

TEST_CASE("an agent that is back at another address is known there, though no event said so") {
  Observed observed;
  observed.options.agents_interval = Duration{10};
  const std::string before = agent_v1("S1", "slave(1)@10.0.0.2:5051");
  const std::string after = agent_v1("S1", "slave(1)@10.0.0.7:5051");
  observed.master().script = {having(before), listing(before), listing(after), having(after),
                              listing(after)};
  observed.start();
  REQUIRE(observed.until([&] { return observed.seen.size() == 2; }));
  CHECK(observed.seen[1].agents.at(0).addresses == std::vector{*IpAddress::parse("10.0.0.7")});
  REQUIRE(observed.until([&] { return observed.master().requests.size() >= 7; }));
  CHECK(observed.seen.size() == 2);
}

TEST_CASE("records are whole however they are cut into chunks and packets") {
  const std::string records = first_record() + record(task_added(task_v1("a", "TASK_STAGING"))) +
                              record(task_updated("a", "TASK_RUNNING"));
  for (const std::size_t size : {std::size_t{1}, std::size_t{7}, std::size_t{100}}) {
    CAPTURE(size);
    Observed observed;
    Reply reply{{stream_head()}, true};
    for (std::size_t at = 0; at < records.size(); at += size) {
      const std::string whole = chunk(std::string_view{records}.substr(at, size));
      reply.pieces.push_back(whole.substr(0, 2));  // a packet may end inside a chunk's header
      reply.pieces.push_back(whole.substr(2));
    }
    observed.master().script = {reply};
    observed.start();
    REQUIRE(observed.until([&] { return observed.seen.size() == 3; }));
    CHECK(observed.seen[2].tasks.at(0).state == TaskState::running);
  }
}

TEST_CASE("a large snapshot is parsed on a worker and keeps its place before later events") {
  Observed observed;
  std::string tasks = task_v1("t0", "TASK_RUNNING");
  for (int i = 1; i < 2000; ++i) tasks += "," + task_v1("t" + std::to_string(i), "TASK_RUNNING");
  std::string records = first_record(tasks);
  for (int i = 0; i < 100; ++i) {
    records += record(task_updated("t" + std::to_string(i), "TASK_KILLED"));
  }
  observed.master().script = {streaming(records)};
  observed.start();
  REQUIRE(observed.until([&] { return observed.seen.size() == 101; }));
  CHECK(observed.seen[0].tasks.size() == 2000);
  CHECK(observed.seen[100].tasks_gone.at(0).key.task.str() == "t99");
  CHECK(observed.observer->status().tasks == 1900);
}

TEST_CASE("malformed events lose nothing but themselves") {
  Observed observed;
  observed.master().script = {
      streaming(first_record() + record("}{") +
                record(R"({"type":"TASK_ADDED","task_added":{"task":null}})") + record("") +
                record(R"({"type":"SOMETHING_NEW","x":1})") +
                record(task_added(task_v1("a", "TASK_RUNNING"))))};
  observed.start();
  REQUIRE(observed.until([&] { return observed.seen.size() == 2; }));
  CHECK(observed.seen[1].tasks.at(0).id.str() == "a");
  CHECK(observed.master().requests.size() == 1);
  CHECK(observed.counts("muster_mesos_events_total{type=\"other\"} 1"));
  CHECK(observed.counts("muster_mesos_problems_total{kind=\"event\"} 2"));
  CHECK(observed.counts("muster_mesos_problems_total{kind=\"task\"} 1"));
}

TEST_CASE("a stream that ends or cannot be read is begun anew") {
  struct Row {
    std::string what;
    Reply reply;
  };
  const Row rows[] = {
      {"a bare FIN, as a killed master leaves", streaming(first_record(), false)},
      {"the last chunk, as a dropped subscriber gets it",
       {{stream_head(), chunk(first_record()), "0\r\n\r\n"}, false}},
      {"a record cut short", {{stream_head(), chunk(first_record() + "100\n{")}, false}},
      {"a bad record header", streaming(first_record() + "garbage")},
      {"a record larger than the limit", streaming(first_record() + "9999999999\n")},
      {"a bad chunk header", {{stream_head(), chunk(first_record()), "xyz\r\n"}, true}},
  };
  for (const Row& row : rows) {
    CAPTURE(row.what);
    Observed observed;
    observed.master().script = {row.reply, streaming(first_record(task_v1("b", "TASK_RUNNING")))};
    observed.start();
    REQUIRE(observed.until([&] { return observed.seen.size() == 2; }));
    CHECK(observed.seen[1].snapshot);
    CHECK(observed.seen[1].tasks.size() == 1);
    CHECK(observed.counts("muster_mesos_reconnects_total 1"));
  }
}

TEST_CASE("answers that are none, and first records that are no snapshot, are tried again") {
  struct Row {
    std::string what;
    Reply reply;
    const char* error;
  };
  const Row rows[] = {
      {"nothing at all", {{}, false}, "response"},
      {"not HTTP", {{"SSH-2.0-OpenSSH_9.2\r\n\r\n"}, false}, "response"},
      {"another first event", streaming(kHeartbeat), "SUBSCRIBED"},
      {"a first record that is no JSON", streaming(record("nope")), "SUBSCRIBED"},
      {"recovering",
       {{answer("503 Service Unavailable", "", "Master has not finished recovery")}, false},
       "503: \"Master has not finished recovery\""},
      {"no leader", {{answer("503 Service Unavailable", "", "No leader elected")}, false}, "503"},
      {"starting", {{answer("404 Not Found", "", "Not Found.")}, false}, "404"},
      {"a redirect to nowhere",
       {{answer("307 Temporary Redirect", "Location: nonsense\r\n", "")}, false},
       "redirect"},
      {"a redirect without location",
       {{answer("307 Temporary Redirect", "", "")}, false},
       "redirect"},
  };
  for (const Row& row : rows) {
    CAPTURE(row.what);
    Observed observed;
    observed.master().script = {row.reply, streaming(first_record())};
    observed.start();
    std::string error;
    REQUIRE(observed.until([&] {
      if (!observed.observer->status().last_error.empty()) {
        error = observed.observer->status().last_error;
      }
      return observed.seen.size() == 1;
    }));
    CHECK(contains(error, row.error));
    CHECK(observed.observer->status().last_error.empty());
  }
}

TEST_CASE("a master that falls silent is left") {
  Observed observed;
  SUBCASE("before it answers") {
    observed.options.response_timeout = Duration{30};
    observed.master().script = {{{}, true}, streaming(first_record())};
  }
  SUBCASE("in the middle of its stream") {
    observed.options.silence_limit = Duration{30};
    observed.master().script = {streaming(first_record() + "50\n{"), streaming(first_record())};
  }
  observed.start();
  CHECK(observed.until([&] { return observed.master().requests.size() >= 2; }));
}

TEST_CASE("a stream may be silent for five of its own heartbeats, and any octet counts") {
  Observed observed;
  std::string quick = subscribed(get_state("", kAgent, kFramework));
  quick.replace(quick.find("15.0"), 4, "0.1");
  Reply beats{{stream_head(), chunk(record(quick))}, true};
  beats.between = std::chrono::milliseconds{100};
  for (int i = 0; i < 12; ++i) beats.pieces.push_back(chunk(kHeartbeat));
  observed.master().script = {beats, streaming(first_record())};
  observed.start();
  REQUIRE(observed.until([&] { return observed.seen.size() == 1; }));
  const auto begun = std::chrono::steady_clock::now();
  REQUIRE(observed.until([&] { return observed.master().requests.size() == 2; }));
  // Twelve heartbeats, then 500 ms of silence.
  CHECK(std::chrono::steady_clock::now() - begun >= std::chrono::milliseconds{1600});
  CHECK(observed.counts("muster_mesos_events_total{type=\"HEARTBEAT\"} 12"));
}

TEST_CASE("a redirect is followed to the leader, which is then asked first") {
  Observed observed{2};
  observed.options.masters = {*MasterUrl::parse(observed.master(0).url())};
  observed.master(0).script = {
      {{answer("307 Temporary Redirect",
               "Location: //127.0.0.1:" + std::to_string(observed.master(1).port()) + "/api/v1\r\n",
               "")},
       false}};
  observed.master(1).script = {streaming(first_record(), false), streaming(first_record())};
  observed.options.access.basic_user = "muster";
  observed.options.access.basic_secret = "se:cret";
  observed.start();
  REQUIRE(observed.until([&] { return observed.seen.size() == 2; }));
  CHECK(observed.master(0).requests.size() == 1);
  REQUIRE(observed.master(1).requests.size() == 2);
  const std::string& request = observed.master(1).requests[0];
  CHECK(request.starts_with("POST /api/v1 "));
  CHECK(request.ends_with("{\"type\":\"SUBSCRIBE\"}"));
  CHECK(contains(request, "\r\nAuthorization: Basic bXVzdGVyOnNlOmNyZXQ=\r\n"));
  REQUIRE(observed.seen[0].masters.has_value());
  REQUIRE(observed.seen[0].masters->size() == 2);
  for (const Master& master : *observed.seen[0].masters) {
    CHECK(master.leading == (master.endpoint.port.number() == observed.master(1).port()));
  }
}

TEST_CASE("credentials go no further than to whom a configured master redirects") {
  Observed observed{3};
  observed.options.masters = {*MasterUrl::parse(observed.master(0).url())};
  observed.options.access.bearer_token = "t0ken";
  observed.master(0).script = {redirect_to(observed.master(1))};
  observed.master(1).script = {redirect_to(observed.master(2))};
  observed.master(2).script = {streaming(first_record())};
  observed.start();
  REQUIRE(observed.until([&] { return !observed.seen.empty(); }));
  CHECK(contains(observed.master(0).requests[0], "Authorization: Bearer t0ken\r\n"));
  CHECK(contains(observed.master(1).requests[0], "Authorization: Bearer t0ken\r\n"));
  CHECK_FALSE(contains(observed.master(2).requests[0], "Authorization"));
}

TEST_CASE(
    "a leader that wants credentials, and is not to have them by that way, gets them by the list") {
  Observed observed{3};
  observed.options.masters = {*MasterUrl::parse(observed.master(0).url())};
  observed.options.access.bearer_token = "t0ken";
  observed.master(0).script = {redirect_to(observed.master(1)), redirect_to(observed.master(2))};
  observed.master(1).script = {streaming(first_record(), false), redirect_to(observed.master(2))};
  observed.master(2).script = {{{answer("401 Unauthorized", "", "")}}, streaming(first_record())};
  observed.start();
  REQUIRE(observed.until([&] { return observed.seen.size() == 2; }));
  const auto& requests = observed.master(2).requests;
  REQUIRE(requests.size() >= 2);
  CHECK_FALSE(contains(requests[0], "Authorization"));
  CHECK(contains(requests[1], "POST /api/v1"));
  CHECK(contains(requests[1], "Authorization: Bearer t0ken\r\n"));
}

TEST_CASE("a token that is replaced is shown with the next connection, DC/OS's as it is") {
  Observed observed;
  const muster::testing::TestFolder folder;
  const auto write = [&](const std::string& text) { return folder.put("token", text + '\n'); };
  const auto& requests = observed.master().requests;
  observed.master().script = {streaming(first_record(), false)};
  observed.options.access.bearer_token = "old";
  observed.options.access.token_file = write("old");
  observed.start();
  REQUIRE(observed.until([&] { return requests.size() == 1; }));
  CHECK(contains(requests[0], "Authorization: Bearer old\r\n"));
  write("token=new.jwt");
  REQUIRE(observed.until([&] { return requests.size() == 2; }));
  CHECK(contains(requests[1], "Authorization: token=new.jwt\r\n"));
  std::filesystem::remove(observed.options.access.token_file);
  REQUIRE(observed.until([&] { return requests.size() == 3; }));
  CHECK(contains(requests[2], "Authorization: token=new.jwt\r\n"));
  CHECK(contains(observed.metrics(), "muster_mesos_problems_total{kind=\"credentials\"}"));
}

TEST_CASE("masters that send each other round in circles are left in the end") {
  Observed observed{2};
  for (const std::size_t index : {0U, 1U}) {
    observed.master(index).script = {redirect_to(observed.master(1 - index))};
  }
  observed.start();
  CHECK(observed.until(
      [&] { return contains(observed.observer->status().last_error, "5 redirects"); }));
}

TEST_CASE("the list is tried in turn, and the leader is kept to") {
  Observed observed{3};
  observed.master(0).script = {{{}, false}};
  observed.master(1).script = {
      {{answer("503 Service Unavailable", "", "No leader elected")}, false}};
  observed.master(2).script = {streaming(first_record(), false), streaming(first_record())};
  observed.start();
  REQUIRE(observed.until([&] { return observed.seen.size() == 2; }));
  CHECK(observed.master(0).requests.size() == 1);
  CHECK(observed.master(1).requests.size() == 1);
  CHECK(observed.master(2).requests.size() == 2);
}

TEST_CASE("where streaming is refused the state is polled") {
  for (const char* status :
       {"401 Unauthorized", "403 Forbidden", "405 Method Not Allowed", "415 Unsupported Media Type",
        "501 Not Implemented", "400 Bad Request"}) {
    CAPTURE(status);
    Observed observed;
    observed.master().script = {{{answer(status, "", "no")}, false},
                                {{answer("200 OK", "", polled("a"))}, false},
                                {{answer("200 OK", "", polled("b"))}, false}};
    observed.start();
    REQUIRE(observed.until([&] { return observed.seen.size() == 2; }));
    CHECK(observed.observer->status().state == mesos::SessionState::polling);
    CHECK(observed.seen[0].tasks.at(0).id.str() == "a");
    CHECK(observed.seen[1].tasks.at(0).id.str() == "b");
    CHECK(observed.master().requests[1].starts_with("GET /state HTTP/1.1\r\n"));
  }
}

TEST_CASE("a master too old to stream every change is polled, and that is said") {
  Observed observed;
  observed.master().version = "1.5.0";
  observed.master().script = {streaming(first_record(task_v1("a", "TASK_STAGING"))),
                              {{answer("200 OK", "", polled("a"))}}};
  observed.start();
  REQUIRE(observed.until([&] { return observed.master().requests.size() == 4; }));
  REQUIRE(observed.seen.size() == 1);
  CHECK(observed.seen[0].tasks.at(0).state == TaskState::running);
  CHECK(observed.observer->status().state == mesos::SessionState::polling);
  CHECK(contains(observed.observer->status().polls_because, "1.5.0"));
  CHECK(observed.counts("muster_mesos_problems_total{kind=\"streaming_refused\"} 1"));
}

TEST_CASE("that credentials are wanted is said where the state wants them too") {
  Observed observed;
  const Reply wanted{{answer("401 Unauthorized", "WWW-Authenticate: Basic realm=\"m\"\r\n", "no")}};
  observed.master().script = {wanted, wanted, streaming(first_record())};
  observed.start();
  CHECK(observed.until(
      [&] { return contains(observed.observer->status().last_error, "mesos.username"); }));
  REQUIRE(observed.until([&] { return !observed.seen.empty(); }));
  CHECK(observed.master().requests[1].starts_with("GET /state"));
  CHECK(observed.observer->status().last_error.empty());
}

TEST_CASE("one 404 is a master that starts, several are one that cannot stream") {
  Observed observed;
  const Reply not_found{{answer("404 Not Found", "", "Not Found.")}, false};
  observed.master().script = {
      not_found, not_found, not_found, {{answer("200 OK", "", polled("a"))}, false}};
  observed.start();
  REQUIRE(observed.until([&] { return !observed.seen.empty(); }));
  CHECK(observed.master().requests[2].starts_with("POST"));
  CHECK(observed.master().requests[3].starts_with("GET"));
}

TEST_CASE("an agent known by name only gets its address in an observation of its own") {
  Observed observed;
  observed.master().script = {streaming(record(subscribed(
      get_state(task_v1("a", "TASK_RUNNING"), agent_v1("S0", "", "localhost"), kFramework))))};
  observed.start();
  REQUIRE(observed.until([&] { return observed.seen.size() == 2; }));
  CHECK(observed.seen[0].tasks.at(0).agent_addresses.empty());
  CHECK(observed.seen[1].tasks.at(0).agent_addresses.at(0).is_loopback());
  CHECK(observed.seen[1].agents.size() == 1);
}

TEST_CASE("a framework known by name only gets its address, also when it comes later") {
  Observed observed;
  observed.master().script = {streaming(
      first_record() + record(framework_event("FRAMEWORK_ADDED", "framework_added",
                                              framework_v1("F1", "metronome", "localhost"))))};
  observed.start();
  REQUIRE(observed.until([&] { return observed.seen.size() == 3; }));
  CHECK(observed.seen[1].frameworks.at(0).addresses.empty());
  CHECK_FALSE(observed.seen[2].snapshot);
  CHECK(observed.seen[2].frameworks.at(0).addresses.at(0).is_loopback());
}

TEST_CASE("it can be stopped at any instant") {
  for (int steps = 0; steps < 60; ++steps) {
    CAPTURE(steps);
    Observed observed;
    std::string tasks = task_v1("t0", "TASK_RUNNING");
    for (int i = 1; i < 400; ++i) tasks += "," + task_v1("t" + std::to_string(i), "TASK_RUNNING");
    observed.master().script = {streaming(first_record(tasks) + kHeartbeat, steps % 2 == 0)};
    observed.start();
    for (int i = 0; i < steps; ++i) observed.context.run_one_for(std::chrono::milliseconds{5});
  }
}

TEST_SUITE_END();
