#include <string>

#include <doctest/doctest.h>

#include "client_fixture.hpp"

using namespace muster;
using namespace muster::marathon;
using namespace muster::marathon::testing;

// Marathon servers that are unreachable, deny access or send invalid responses.

TEST_SUITE_BEGIN("marathon/io/client_faults");

TEST_CASE("results are kept while Marathon is down, hangs or sends invalid responses") {
  const std::string cut = "HTTP/1.1 200 OK\r\nContent-Length: 99\r\n\r\n{\"apps\":[";
  for (const std::string& response :
       {http_response("503 Service Unavailable", "no leader"),
        http_response("200 OK", "{\"apps\":["), http_response("200 OK", "<html>"),
        http_response("200 OK", std::string(20'001, ' ')), cut,
        std::string{"\x16\x03\x01 nonsense"}, std::string{}}) {
    CAPTURE(response);
    ClientFixture fixture;
    fixture.options.response_timeout = Duration{50};
    fixture.options.max_response_bytes = 20'000;
    fixture.server().apps = {{"/a", app_text("a", CheckOutcome::failed)}};
    fixture.start();
    REQUIRE(fixture.wait_for_health("a=unhealthy"));
    fixture.server().override_response = [&](const std::string& target) {
      return target.starts_with("/v2/events") ? std::nullopt : std::optional{response};
    };
    fixture.server().event("health_status_changed_event", "/a");
    REQUIRE(fixture.until([&] { return fixture.status().state == "waiting"; }));
    CHECK(fixture.status().last_error.starts_with(fixture.server().url() + ": "));
    CHECK_FALSE(fixture.client->status().reachable);
    CHECK(fixture.health_summary() == "a=unhealthy");
    fixture.server().apps = {{"/a", app_text("a", CheckOutcome::passed)}};
    fixture.server().override_response = nullptr;
    REQUIRE(fixture.wait_for_health("a=healthy"));
    CHECK(fixture.until([&] { return fixture.status().last_error.empty(); }));
  }
}

TEST_CASE("a response at the size limit is accepted, and a larger one is ignored") {
  ClientFixture fixture;
  fixture.options.max_response_bytes = 4000;
  const auto sized = [&](CheckOutcome outcome, std::size_t bytes) {
    std::string app = app_text("a", outcome);
    app.insert(1, bytes - app.size() - std::string{R"({"app":})"}.size(), ' ');
    return app;
  };
  fixture.server().apps = {{"/a", app_text("a", CheckOutcome::passed)}};
  fixture.start();
  REQUIRE(fixture.wait_for_health("a=healthy"));
  fixture.server().apps["/a"] = sized(CheckOutcome::failed, 4000);
  fixture.server().event("health_status_changed_event", "/a");
  REQUIRE(fixture.wait_for_health("a=unhealthy"));
  fixture.server().apps["/a"] = sized(CheckOutcome::passed, 4001);
  fixture.server().event("health_status_changed_event", "/a");
  REQUIRE(fixture.until([&] { return fixture.status().last_error.contains("4000 bytes"); }));
  CHECK(fixture.health_summary() == "a=unhealthy");
}

TEST_CASE("a burst of events causes few requests") {
  ClientFixture fixture;
  fixture.server().apps = {{"/a", app_text("a", CheckOutcome::passed)},
                           {"/b", app_text("b", CheckOutcome::passed)}};
  fixture.start();
  REQUIRE(fixture.wait_for_health("a=healthy b=healthy"));
  fixture.server().apps["/a"] = app_text("a", CheckOutcome::failed);
  std::string burst;
  for (int i = 0; i < 10'000; ++i) {
    burst += "event: status_update_event\r\ndata: {\"appId\":\"/" +
             (i % 2 == 0 ? std::string{"a"} : "x" + std::to_string(i)) + "\"}\r\n\r\n";
  }
  fixture.server().send_to_stream(burst);
  REQUIRE(fixture.wait_for_health("a=unhealthy b=healthy"));
  REQUIRE(fixture.until([&] {
    return fixture.has_metric("muster_marathon_events_total{type=\"status_update_event\"} 10000");
  }));
  fixture.server().apps["/b"] = app_text("b", CheckOutcome::failed);
  fixture.server().event("status_update_event", "/b");
  REQUIRE(fixture.wait_for_health("a=unhealthy b=unhealthy"));
  CHECK(fixture.server().requests.size() < 500);
}

TEST_CASE("a silent stream is closed, and one that ends immediately is retried with backoff") {
  ClientFixture fixture;
  fixture.options.silence_limit = Duration{50};
  fixture.server().apps = {{"/a", app_text("a", CheckOutcome::passed)}};
  fixture.start();
  REQUIRE(fixture.until([&] { return fixture.server().request_count("/v2/events") >= 3; }));
  CHECK(fixture.updates <= 1);  // the snapshot
  fixture.server().override_response = [](const std::string& target) {
    return target.starts_with("/v2/events")
               ? std::optional<std::string>{"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n"}
               : std::nullopt;
  };
  const std::size_t before = fixture.server().requests.size();
  fixture.run_for(Duration{200});
  CHECK(fixture.server().requests.size() - before < 100);
  CHECK(fixture.health_summary() == "a=healthy");
}

TEST_CASE("a pending instance stays so while Marathon is down") {
  ClientFixture fixture;
  fixture.options.outage_after = Duration{20};
  fixture.server().apps = {{"/a", app_text("a", CheckOutcome::failed)}};
  fixture.start();
  REQUIRE(fixture.wait_for_health("a=unhealthy"));
  fixture.server().apps["/new"] = app_text("new", CheckOutcome::none, 110);
  fixture.server().event("status_update_event", "/new");
  REQUIRE(fixture.wait_for_health("a=unhealthy new=pending"));
  fixture.server().override_response = [](const std::string&) {
    return http_response("502 Bad Gateway", "");
  };
  fixture.server().close_streams();
  REQUIRE(fixture.until([&] { return !fixture.connection.connected; }));
  CHECK(fixture.health_summary() == "a=unhealthy new=pending");
}

TEST_CASE("a leader outside the list that wants credentials is polled through its standby") {
  ClientFixture fixture{2};
  fixture.options.access.bearer_token = "t";
  fixture.options.urls = {*http::Url::parse(fixture.server(0).url())};
  fixture.server(0).apps = {{"/a", app_text("a", CheckOutcome::passed)}};
  fixture.server(0).override_response = [&](const std::string& target) {
    return target.starts_with("/v2/events")
               ? std::optional{http_response(
                     "302 Found", "", "Location: " + fixture.server(1).url() + "/v2/events\r\n")}
               : std::nullopt;
  };
  fixture.server(1).override_response = [](const std::string&) {
    return http_response("401 Unauthorized", "");
  };
  fixture.start();
  REQUIRE(fixture.wait_for_health("a=healthy"));
  CHECK(fixture.until([&] { return fixture.status().state == "polling"; }));
  CHECK(fixture.has_metric("muster_marathon_problems_total{kind=\"events\"} 1"));
}

TEST_CASE("a wrong password is reported once and retried after a long backoff") {
  ClientFixture fixture;
  fixture.options.access.basic_user = "u";
  fixture.options.denied_min = Duration{60'000};
  fixture.options.denied_max = Duration{60'000};
  fixture.server().override_response = [](const std::string&) {
    return http_response("401 Unauthorized", "<html>");
  };
  fixture.start();
  REQUIRE(fixture.until([&] { return fixture.status().state == "waiting"; }));
  fixture.run_for(Duration{100});
  CHECK(fixture.server().requests.size() == 1);
  CHECK(fixture.status().last_error.starts_with(fixture.server().url() + ": 401: "));
  CHECK(fixture.status().last_error.contains("rejected"));
  CHECK(fixture.has_metric("muster_marathon_problems_total{kind=\"credentials\"} 1"));
  CHECK(fixture.has_metric("muster_marathon_requests_total{result=\"denied\"} 1"));
}

TEST_CASE("a forbidden app does not affect other apps") {
  ClientFixture fixture;
  fixture.server().apps = {{"/a", app_text("a", CheckOutcome::passed)}};
  fixture.server().override_response = [](const std::string& target) {
    return target.starts_with("/v2/apps/secret")
               ? std::optional{http_response("403 Forbidden", "{}")}
               : std::nullopt;
  };
  fixture.start();
  REQUIRE(fixture.wait_for_health("a=healthy"));
  fixture.server().event("status_update_event", "/secret");
  REQUIRE(fixture.until([&] { return fixture.server().request_count("/v2/apps/secret") == 1; }));
  fixture.server().apps["/a"] = app_text("a", CheckOutcome::failed);
  fixture.server().event("health_status_changed_event", "/a");
  CHECK(fixture.wait_for_health("a=unhealthy"));
  CHECK(fixture.server().request_count("/v2/events") == 1);
}

TEST_CASE("a server that is not ready is retried") {
  ClientFixture fixture;
  fixture.server().apps = {{"/a", app_text("a", CheckOutcome::passed)}};
  fixture.server().info = R"({"version":"1.8.222","frameworkId":null})";
  fixture.start();
  REQUIRE(fixture.until([&] { return fixture.status().state == "waiting"; }));
  CHECK(fixture.status().last_error.contains("framework ID"));
  fixture.server().info = R"({"version":"1.8.222","frameworkId":"F","elected":true})";
  CHECK(fixture.wait_for_health("a=healthy"));
}

TEST_CASE("an unexpected response for one app triggers a full refresh") {
  const auto under = [](CheckOutcome outcome) {
    std::string text = app_text("t", outcome);
    return text.replace(text.find("/t"), 2, "/a/tasks");
  };
  ClientFixture fixture;
  fixture.server().apps = {{"/a", app_text("a", CheckOutcome::passed)},
                           {"/a/tasks", under(CheckOutcome::passed)}};
  fixture.server().override_response = [](const std::string& target) {
    return target.starts_with("/v2/apps/a/tasks")
               ? std::optional{http_response("200 OK", R"({"tasks":[]})")}
               : std::nullopt;
  };
  fixture.start();
  REQUIRE(fixture.wait_for_health("a=healthy t=healthy"));
  fixture.server().apps["/a/tasks"] = under(CheckOutcome::failed);
  fixture.server().event("health_status_changed_event", "/a/tasks");
  CHECK(fixture.wait_for_health("a=healthy t=unhealthy"));
}

TEST_SUITE_END();
