#include <chrono>
#include <string>

#include <doctest/doctest.h>

#include "client_fixture.hpp"

using namespace muster;
using namespace muster::marathon;
using namespace muster::marathon::testing;

TEST_SUITE_BEGIN("marathon/io/client");

TEST_CASE("the launch queue and the last failure are read only for the selected apps") {
  ClientFixture fixture;
  fixture.options.pending_interval = Duration{20};
  const auto failed_app = [](const std::string& id, const std::string& year) {
    return R"({"id":")" + id + R"(","version":"2019-01-01T00:00:00.000Z","lastTaskFailure":)" +
           R"({"message":"exit 1","version":")" + year + R"(-01-01T00:00:00.000Z"}})";
  };
  fixture.server().apps = {{"/a", failed_app("/a", "2019")}, {"/b", failed_app("/b", "2018")}};
  fixture.server().override_response = [](const std::string& target) -> std::optional<std::string> {
    if (target != "/v2/queue") return std::nullopt;
    return http_response("200 OK", R"({"queue":[7, {"pod":{"id":"/p"}},
        {"app":{"id":"/a"},"delay":{"timeLeftSeconds":784}},
        {"app":{"id":"/b"},"delay":{"timeLeftSeconds":0},"processedOffersSummary":
         {"rejectSummaryLastOffers":[{"reason":"UnfulfilledRole","declined":0},
                                     {"reason":"InsufficientCpus","declined":75}]}}]})");
  };
  fixture.start();
  REQUIRE(fixture.until([&] { return fixture.status().state == "following"; }));
  fixture.run_for(Duration{100});
  CHECK(fixture.server().request_count("/v2/queue") == 0);

  const auto text = [&](const char* id) {
    return fixture.client->explain_launches({"/a", "/b"})[id];
  };
  REQUIRE(fixture.until([&] {
    return text("/a").contains("exit 1") && fixture.server().request_count("/v2/apps/b") > 1;
  }));
  CHECK(text("/a").contains("784 s"));
  CHECK(text("/b").ends_with(": InsufficientCpus"));
  CHECK(!text("/b").contains("exit 1"));  // of an earlier version
}

TEST_CASE("an app is unqueued if it is in a deployment, and a valid queue omits it") {
  ClientFixture fixture;
  fixture.options.pending_interval = Duration{20};
  fixture.server().apps = {{"/db", R"({"id":"/db","deployments":[{"id":"d"}]})"},
                           {"/web", R"({"id":"/web","deployments":[{"id":"d"}]})"},
                           {"/idle", R"({"id":"/idle"})"}};
  std::string queue = R"({"queue":[{"app":{"id":"/db"}}]})";
  fixture.server().override_response = [&](const std::string& target) {
    return target == "/v2/queue" ? std::optional{http_response("200 OK", queue)} : std::nullopt;
  };
  fixture.start();
  fixture.client->explain_launches({"/db"});
  REQUIRE(fixture.until([&] { return !fixture.client->unqueued_apps().empty(); }));
  CHECK(fixture.client->unqueued_apps() == std::set<std::string>{"/web"});
  queue = "<html>";
  CHECK(fixture.until([&] { return fixture.client->unqueued_apps().empty(); }));
}

TEST_CASE("all apps are read once, and then only the app of each event") {
  ClientFixture fixture;
  fixture.options.pending_interval = Duration{20};
  fixture.server().apps = {{"/a", app_text("a", CheckOutcome::passed)},
                           {"/b", R"({"id":"/b","portDefinitions":[{"port":10000}]})"}};
  fixture.start();
  REQUIRE(fixture.wait_for_health("a=healthy"));
  CHECK(fixture.snapshots == 1);
  CHECK(fixture.apps.at("/b").service_ports == std::vector{*Port::from(10'000)});
  CHECK(fixture.queried_frameworks == std::vector<std::string>{"F"});
  REQUIRE(fixture.until([&] { return fixture.status().state == "following"; }));
  CHECK(fixture.client->status().reachable);
  CHECK(fixture.status().framework.str() == "F");
  CHECK(fixture.status().version == "1.8.222");
  CHECK(fixture.status().apps == 2);

  fixture.server().apps["/a"] = app_text("a", CheckOutcome::failed);
  const auto before = std::chrono::steady_clock::now();
  fixture.server().event("health_status_changed_event", "/a");
  REQUIRE(fixture.wait_for_health("a=unhealthy"));
  MESSAGE("a verdict took " << (std::chrono::steady_clock::now() - before) /
                                   std::chrono::microseconds{1}
                            << " us");
  CHECK(fixture.results.begin()->second.cause == "refused");
  CHECK(fixture.server().request_count("/v2/apps/a?embed=app.tasks&") == 1);
  CHECK(fixture.server().request_count("/v2/apps?embed=apps.tasks&") == 1);

  fixture.server().apps.erase("/a");
  fixture.server().event("app_terminated_event", "/a");
  REQUIRE(fixture.until([&] { return !fixture.apps.contains("/a"); }));
  CHECK(fixture.health_summary() == "a=unhealthy");
  fixture.mesos_has_tasks = false;
  REQUIRE(fixture.wait_for_health(""));
  const std::string& events = fixture.server().requests.at(1);
  CHECK(events.starts_with("GET /v2/events?"));
  CHECK(events.contains("event_type=event_stream_attached"));
  CHECK(events.contains("Accept: text/event-stream\r\n"));
  CHECK(fixture.has_metric("muster_marathon_apps 1"));
  CHECK(fixture.has_metric("muster_marathon_answering 1"));
  CHECK(fixture.has_metric("muster_marathon_events_total{type=\"app_terminated_event\"} 1"));
}

TEST_CASE("a definition that is announced before it is readable is read again") {
  const auto app = [](const std::string& version, int port) {
    return R"({"id":"/a","version":")" + version + R"(","portDefinitions":[{"port":)" +
           std::to_string(port) + "}]}";
  };
  ClientFixture fixture;
  fixture.server().apps = {{"/a", app("2018-04-15T14:39:00.000Z", 1)}};
  std::string confirmation;
  SUBCASE("when Marathon has stored it") {
    fixture.options.store_delay = std::chrono::hours{1};
    confirmation = "event: group_change_success\r\ndata: {}\r\n\r\n";
  }
  SUBCASE("after a delay") {}
  fixture.start();
  REQUIRE(fixture.until([&] { return fixture.status().state == "following"; }));
  fixture.server().override_response =
      [&](const std::string& target) -> std::optional<std::string> {
    if (!target.starts_with("/v2/apps/a?")) return std::nullopt;
    // A rollback moves the version backwards.
    const std::string old =
        std::exchange(fixture.server().apps["/a"], app("2018-01-01T00:00:00Z", 2));
    fixture.server().send_to_stream(std::exchange(confirmation, {}));
    return http_response("200 OK", R"({"app":)" + old + "}");
  };
  fixture.server().send_to_stream(
      "event: deployment_info\r\ndata: {\"plan\":{\"steps\":[{\"app\":\"/a\"}]}}\r\n\r\n");
  CHECK(fixture.until(
      [&] { return fixture.apps.at("/a").service_ports == std::vector{*Port::from(2)}; }));
  CHECK(fixture.server().request_count("/v2/apps?") == 1);
}

TEST_CASE("waiting apps are polled without the app list") {
  ClientFixture fixture;
  fixture.options.pending_interval = Duration{50};
  for (int i = 0; i < 300; ++i) {
    const std::string name = "a" + std::to_string(i);
    fixture.server().apps["/" + name] =
        app_text(name, i < 25 ? CheckOutcome::none : CheckOutcome::passed);
  }
  fixture.start();
  REQUIRE(fixture.until([&] { return fixture.server().request_count("/v2/apps/a24?") >= 3; }));
  CHECK(fixture.server().request_count("/v2/apps?") == 1);
  CHECK(fixture.server().request_count("/v2/apps/a25?") == 0);
}

TEST_CASE("an inactive client sends no requests, and each activation starts with a snapshot") {
  ClientFixture fixture;
  fixture.server().apps = {{"/a", app_text("a", CheckOutcome::passed)}};
  fixture.start(false);
  fixture.run_for(Duration{50});
  CHECK(fixture.server().requests.empty());
  CHECK(fixture.status().state == "inactive");
  fixture.client->set_active(true);
  REQUIRE(fixture.wait_for_health("a=healthy"));
  fixture.client->set_active(false);
  REQUIRE(fixture.until([&] { return fixture.status().state == "inactive"; }));
  const std::size_t request_count = fixture.server().requests.size();
  fixture.run_for(Duration{50});
  CHECK(fixture.server().requests.size() == request_count);
  CHECK_FALSE(fixture.client->status().reachable);
  CHECK(fixture.health_summary() == "a=healthy");  // published results remain
  fixture.client->set_active(true);
  REQUIRE(fixture.until([&] { return fixture.snapshots == 2; }));
  fixture.client->set_active(false);
  fixture.client->set_active(true);
  REQUIRE(fixture.until([&] { return fixture.snapshots == 3; }));
}

TEST_CASE("a new leader without results changes no task's health") {
  ClientFixture fixture{2};
  for (const auto& each : fixture.servers) {
    each->apps = {{"/bad", app_text("bad", CheckOutcome::failed)},
                  {"/good", app_text("good", CheckOutcome::passed)}};
  }
  fixture.start();
  REQUIRE(fixture.wait_for_health("bad=unhealthy good=healthy"));
  REQUIRE(fixture.until([&] {
    return fixture.status(0).state == "standby" || fixture.status(1).state == "standby";
  }));
  const std::size_t leader = fixture.status(0).state == "standby" ? 1 : 0;
  const std::size_t next = 1 - leader;
  // A task that started while the leader was monitored waits for its check.
  fixture.server(leader).apps["/new"] = app_text("new", CheckOutcome::none, 110);
  fixture.server(leader).event("status_update_event", "/new");
  REQUIRE(fixture.wait_for_health("bad=unhealthy good=healthy new=pending"));
  fixture.server(next).apps = {{"/bad", app_text("bad", CheckOutcome::none)},
                               {"/good", app_text("good", CheckOutcome::none)},
                               {"/new", app_text("new", CheckOutcome::none, 110)}};
  fixture.server(leader).override_response = [](const std::string&) {
    return http_response("503 Service Unavailable", "<html><title>Error 503</title></html>");
  };
  fixture.server(leader).close_streams();
  REQUIRE(fixture.until([&] { return fixture.status(next).state == "following"; }));
  CHECK(fixture.health_summary() == "bad=unhealthy good=healthy new=pending");
  CHECK(fixture.snapshots == 1);
  CHECK(fixture.client->status().reachable);
  CHECK(fixture.until([&] {
    const std::string error = fixture.status(leader).last_error;
    return error.starts_with(fixture.server(leader).url() + ": 503: ") && error.contains("leader");
  }));
  fixture.server(next).apps["/bad"] = app_text("bad", CheckOutcome::passed, 10, 2);
  fixture.server(next).event("health_status_changed_event", "/bad");
  CHECK(fixture.wait_for_health("bad=healthy good=healthy new=pending"));
}

TEST_CASE("heartbeats keep a stream open") {
  ClientFixture fixture;
  fixture.options.silence_limit = Duration{2000};  // longer than a pause of a busy machine

  fixture.server().apps = {{"/a", app_text("a", CheckOutcome::passed)}};
  fixture.start();
  REQUIRE(fixture.wait_for_health("a=healthy"));
  for (int i = 0; i < 30; ++i) {
    fixture.server().send_to_stream(i % 2 == 0 ? "\r" : "\n");
    fixture.run_for(Duration{150});
  }
  CHECK(fixture.server().request_count("/v2/events") == 1);
}

TEST_CASE("a pending instance is polled in case its event is lost") {
  ClientFixture fixture;
  fixture.options.pending_interval = Duration{20};
  fixture.server().apps = {{"/a", app_text("a", CheckOutcome::passed)}};
  fixture.start();
  REQUIRE(fixture.wait_for_health("a=healthy"));
  fixture.server().apps["/new"] = app_text("new", CheckOutcome::none, 110);
  fixture.server().event("status_update_event", "/new");
  REQUIRE(fixture.wait_for_health("a=healthy new=pending"));
  fixture.server().apps["/new"] = app_text("new", CheckOutcome::passed, 110, 20);
  CHECK(fixture.wait_for_health("a=healthy new=healthy"));
  CHECK(fixture.server().request_count("/v2/apps?") == 1);
}

TEST_CASE("a Marathon without an event stream is polled") {
  ClientFixture fixture;
  fixture.server().apps = {{"/a", app_text("a", CheckOutcome::passed)}};
  fixture.server().override_response = [](const std::string& target) {
    return target.starts_with("/v2/events")
               ? std::optional{http_response("405 Method Not Allowed", "<html>")}
               : std::nullopt;
  };
  fixture.start();
  REQUIRE(fixture.wait_for_health("a=healthy"));
  CHECK(fixture.until([&] { return fixture.status().state == "polling"; }));
  fixture.server().apps["/a"] = app_text("a", CheckOutcome::failed);
  REQUIRE(fixture.wait_for_health("a=unhealthy"));
  fixture.server().apps["/new"] = app_text("new", CheckOutcome::none, 110);
  REQUIRE(fixture.wait_for_health("a=unhealthy new=pending"));
  CHECK(fixture.server().request_count("/v2/events") == 1);
}

TEST_CASE(
    "a standby redirects to its leader, which gets the credentials only if it is in the list") {
  for (const bool listed : {false, true}) {
    CAPTURE(listed);
    ClientFixture fixture{2};
    fixture.options.access.basic_user = "u";
    fixture.options.access.basic_secret = "p";
    for (const auto& each : fixture.servers)
      each->apps = {{"/a", app_text("a", CheckOutcome::passed)}};
    fixture.options.urls = {*http::Url::parse(fixture.server(0).url())};
    if (listed) fixture.options.urls.push_back(*http::Url::parse(fixture.server(1).url()));
    fixture.server(0).override_response = [&](const std::string& target) {
      return target.starts_with("/v2/events")
                 ? std::optional{http_response(
                       "302 Found", "", "Location: " + fixture.server(1).url() + target + "\r\n")}
                 : std::nullopt;
    };
    fixture.start();
    REQUIRE(fixture.wait_for_health("a=healthy"));
    fixture.server(0).apps["/a"] = fixture.server(1).apps["/a"] =
        app_text("a", CheckOutcome::failed);
    fixture.server(1).event("health_status_changed_event", "/a");
    REQUIRE(fixture.wait_for_health("a=unhealthy"));
    for (const std::string& request : fixture.server(0).requests) {
      CHECK(request.contains("Authorization: Basic"));
    }
    REQUIRE_FALSE(fixture.server(1).requests.empty());
    for (const std::string& request : fixture.server(1).requests) {
      CHECK((request.contains("Authorization")) == listed);
    }
    if (!listed) CHECK(fixture.server(1).request_count("/v2/apps") == 0);
  }
}

TEST_CASE("several Marathons are monitored concurrently, each for its framework") {
  ClientFixture fixture{3};
  fixture.server(0).apps = fixture.server(1).apps = {{"/a", app_text("a", CheckOutcome::passed)}};
  fixture.server(2).info = R"({"frameworkId":"G","version":"1.11"})";
  fixture.server(2).apps = {{"/a", app_text("a", CheckOutcome::failed)}};
  fixture.start();
  REQUIRE(fixture.wait_for_health("a=healthy a=unhealthy"));
  CHECK(fixture.snapshots == 2);
  CHECK(fixture.server(0).streams + fixture.server(1).streams == 1);
  CHECK(fixture.server(2).streams == 1);
}

TEST_CASE("the client resumes from another node's results") {
  ClientFixture fixture;
  fixture.known = {{{FrameworkId{"F"}, TaskId{"a"}}, Health::unhealthy, 7, "500"}};
  fixture.server().apps = {{"/a", app_text("a", CheckOutcome::none)}};
  fixture.start();
  REQUIRE(fixture.wait_for_health("a=unhealthy"));
  CHECK(fixture.results.begin()->second.since_seconds == 7);
}

TEST_SUITE_END();
