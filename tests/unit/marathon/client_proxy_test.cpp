// Marathon behind proxies, and with restricted accounts.

#include <string>

#include <doctest/doctest.h>

#include "followed.hpp"

using namespace muster;
using namespace muster::marathon;
using namespace muster::marathon::testing;

namespace {

void respond(MarathonServer& server, const std::string& path, const std::string& response) {
  server.instead = [path, response](const std::string& target) {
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
  Followed followed{2};
  followed.server(0).prefix = "/service/marathon";
  followed.server(0).apps = {{"/a", app_text("a", Says::yes)}};
  respond(followed.server(0), "/v2/events",
          answer("302 Found", "", "Location: " + followed.server(1).url() + "/v2/events?x\r\n"));
  followed.options.urls = {
      *http::Url::parse_with_path(followed.server(0).url() + "/service/marathon")};
  followed.start();
  REQUIRE(followed.comes_to("a=healthy"));
  CHECK(followed.until([&] { return followed.server(1).streams == 1; }));
}

TEST_CASE("the client polls and reports why while the event stream is unusable") {
  for (const std::string& response :
       {answer("302 Found", "", "Location: http://127.0.0.1:1/v2/events\r\n"),
        answer("302 Found", "", "Location: /v2/events\r\n"), answer("502 Bad Gateway", ""),
        std::string{"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n"}, std::string{}}) {
    CAPTURE(response);
    Followed followed;
    followed.options.first_event = Duration{20};
    followed.options.events_again = Duration{300};
    followed.server().apps = {{"/a", app_text("a", Says::yes)}};
    respond(followed.server(), "/v2/events", response);
    followed.start();
    REQUIRE(followed.comes_to("a=healthy"));
    followed.server().apps["/a"] = app_text("a", Says::no);
    REQUIRE(followed.comes_to("a=unhealthy"));
    CHECK(followed.until([&] { return followed.counts("muster_marathon_polling 1"); }));
    CHECK(followed.connection.connected);
    CHECK_FALSE(followed.connection.polling_reason.empty());
    followed.server().instead = nullptr;
    CHECK(followed.until([&] { return followed.connection == MarathonConnection{true, ""}; }));
  }
}

TEST_CASE("a stream whose first event is late does not end the polling") {
  Followed followed;
  followed.options.first_event = Duration{20};
  followed.options.buffering_limit = Duration{0};
  followed.server().apps = {{"/a", app_text("a", Says::yes)}};
  followed.start();
  REQUIRE(followed.until([&] {
    return followed.counts("muster_marathon_events_total{type=\"event_stream_attached\"} 1");
  }));
  REQUIRE(followed.comes_to("a=healthy"));
  followed.server().apps["/a"] = app_text("a", Says::no);
  CHECK(followed.comes_to("a=unhealthy"));
}

TEST_CASE("without access to /v2/info, Mesos identifies the framework by a task") {
  Followed followed;
  followed.server().apps = {{"/a", app_text("a", Says::no)}};
  respond(followed.server(), "/v2/info", answer("403 Forbidden", "{}"));
  followed.start();
  REQUIRE(followed.until([&] { return followed.server().asked("/v2/apps") >= 2; }));
  CHECK(followed.client->status().reachable);
  followed.framework_in_mesos = FrameworkId{"G"};
  REQUIRE(followed.comes_to("a=unhealthy"));
  CHECK(followed.verdicts.begin()->first.framework.str() == "G");
}

TEST_CASE("a denied request is reported with its path") {
  Followed followed;
  respond(followed.server(), "/v2/apps", answer("403 Forbidden", "{}"));
  followed.start();
  CHECK(followed.until(
      [&] { return followed.status().last_error.find("/v2/apps") != std::string::npos; }));
}

TEST_CASE("an app named /shop/tasks is read from the app list") {
  Followed followed;
  followed.server().apps = {{"/shop/tasks", app_text("shop/tasks", Says::yes)}};
  respond(followed.server(), "/v2/apps/shop/tasks",
          answer("404 Not Found", R"({"message":"App '/shop' does not exist"})"));
  followed.start();
  REQUIRE(followed.comes_to("shop/tasks=healthy"));
  followed.server().apps["/shop/tasks"] = app_text("shop/tasks", Says::no);
  followed.server().event("health_status_changed_event", "/shop/tasks");
  CHECK(followed.comes_to("shop/tasks=unhealthy"));
}
