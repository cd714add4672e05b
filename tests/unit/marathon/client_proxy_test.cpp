// Marathon behind proxies, and with restricted accounts.

#include <string>

#include <doctest/doctest.h>

#include "client_fixture.hpp"

using namespace muster;
using namespace muster::marathon;
using namespace muster::marathon::testing;

namespace {

void respond(MarathonServer& server, const std::string& path, const std::string& response) {
  server.override_response = [path, response](const std::string& target) {
    return target.starts_with(path) ? std::optional{response} : std::nullopt;
  };
}

}  // namespace

TEST_CASE("a Marathon URL can have a path and a default port") {
  const auto parsed = [](const char* text) {
    const auto url = http::Url::parse_with_path(text);
    return url ? to_string(*url) : "invalid";
  };
  CHECK(parsed("https://dcos.example/service/marathon/") ==
        "https://dcos.example:443/service/marathon");
  CHECK(parsed("http://marathon.example") == "http://marathon.example:80");
  CHECK(parsed("http://[fd00::1]:8080/a%20b") == "http://[fd00::1]:8080/a%20b");
  CHECK(parsed("http://host:8080/a?b") == "invalid");
  CHECK(parsed("http://host:8080/ui/#/apps") == "invalid");
  CHECK(parsed("http://host:0/a") == "invalid");
}

TEST_CASE("requests use the path prefix, and a redirect has its own") {
  ClientFixture fixture{2};
  fixture.server(0).prefix = "/service/marathon";
  fixture.server(0).apps = {{"/a", app_text("a", CheckOutcome::passed)}};
  respond(
      fixture.server(0), "/v2/events",
      http_response("302 Found", "", "Location: " + fixture.server(1).url() + "/v2/events?x\r\n"));
  fixture.options.urls = {
      *http::Url::parse_with_path(fixture.server(0).url() + "/service/marathon")};
  fixture.start();
  REQUIRE(fixture.wait_for_health("a=healthy"));
  CHECK(fixture.until([&] { return fixture.server(1).streams == 1; }));
}

TEST_CASE("the client polls and reports why while the event stream is unusable") {
  for (const std::string& response :
       {http_response("302 Found", "", "Location: http://127.0.0.1:1/v2/events\r\n"),
        http_response("302 Found", "", "Location: /v2/events\r\n"),
        http_response("502 Bad Gateway", ""),
        std::string{"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n"}, std::string{}}) {
    CAPTURE(response);
    ClientFixture fixture;
    fixture.options.first_event = Duration{20};
    fixture.options.events_again = Duration{300};
    fixture.server().apps = {{"/a", app_text("a", CheckOutcome::passed)}};
    respond(fixture.server(), "/v2/events", response);
    fixture.start();
    REQUIRE(fixture.wait_for_health("a=healthy"));
    fixture.server().apps["/a"] = app_text("a", CheckOutcome::failed);
    REQUIRE(fixture.wait_for_health("a=unhealthy"));
    CHECK(fixture.until([&] { return fixture.has_metric("muster_marathon_polling 1"); }));
    CHECK(fixture.connection.connected);
    CHECK_FALSE(fixture.connection.polling_reason.empty());
    fixture.server().override_response = nullptr;
    CHECK(fixture.until([&] { return fixture.connection == MarathonConnection{true, ""}; }));
  }
}

TEST_CASE("a stream whose first event is late does not end the polling") {
  ClientFixture fixture;
  fixture.options.first_event = Duration{20};
  fixture.options.buffering_limit = Duration{0};
  fixture.server().apps = {{"/a", app_text("a", CheckOutcome::passed)}};
  fixture.start();
  REQUIRE(fixture.until([&] {
    return fixture.has_metric("muster_marathon_events_total{type=\"event_stream_attached\"} 1");
  }));
  REQUIRE(fixture.wait_for_health("a=healthy"));
  fixture.server().apps["/a"] = app_text("a", CheckOutcome::failed);
  CHECK(fixture.wait_for_health("a=unhealthy"));
}

TEST_CASE("without access to /v2/info, Mesos identifies the framework by a task") {
  ClientFixture fixture;
  fixture.server().apps = {{"/a", app_text("a", CheckOutcome::failed)}};
  respond(fixture.server(), "/v2/info", http_response("403 Forbidden", "{}"));
  fixture.start();
  REQUIRE(fixture.until([&] { return fixture.server().request_count("/v2/apps") >= 2; }));
  CHECK(fixture.client->status().reachable);
  fixture.framework_in_mesos = FrameworkId{"G"};
  REQUIRE(fixture.wait_for_health("a=unhealthy"));
  CHECK(fixture.results.begin()->first.framework.str() == "G");
}

TEST_CASE("a denied request is reported with its path") {
  ClientFixture fixture;
  respond(fixture.server(), "/v2/apps", http_response("403 Forbidden", "{}"));
  fixture.start();
  CHECK(fixture.until([&] { return fixture.status().last_error.contains("/v2/apps"); }));
}

TEST_CASE("an app that a proxy forbids is read from the app list") {
  ClientFixture fixture;
  fixture.server().apps = {{"/mail", app_text("mail", CheckOutcome::passed)}};
  respond(fixture.server(), "/v2/apps/mail", http_response("403 Forbidden", "{}"));
  fixture.start();
  REQUIRE(fixture.wait_for_health("mail=healthy"));
  fixture.server().apps["/mail"] = app_text("mail", CheckOutcome::failed);
  fixture.server().event("health_status_changed_event", "/mail");
  CHECK(fixture.wait_for_health("mail=unhealthy"));
}

TEST_CASE("an app named /shop/tasks is read from the app list") {
  ClientFixture fixture;
  fixture.server().apps = {{"/shop/tasks", app_text("shop/tasks", CheckOutcome::passed)}};
  respond(fixture.server(), "/v2/apps/shop/tasks",
          http_response("404 Not Found", R"({"message":"App '/shop' does not exist"})"));
  fixture.start();
  REQUIRE(fixture.wait_for_health("shop/tasks=healthy"));
  fixture.server().apps["/shop/tasks"] = app_text("shop/tasks", CheckOutcome::failed);
  fixture.server().event("health_status_changed_event", "/shop/tasks");
  CHECK(fixture.wait_for_health("shop/tasks=unhealthy"));
}
