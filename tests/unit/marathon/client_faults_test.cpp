#include <string>

#include <doctest/doctest.h>

#include "followed.hpp"

using namespace muster;
using namespace muster::marathon;
using namespace muster::marathon::testing;

// Marathons that are away, refuse, or say something else.

TEST_SUITE_BEGIN("marathon/io/client_faults");

TEST_CASE("verdicts stay while Marathon is away, hangs, breaks off or answers something else") {
  const std::string cut = "HTTP/1.1 200 OK\r\nContent-Length: 99\r\n\r\n{\"apps\":[";
  for (const std::string& said :
       {answer("503 Service Unavailable", "no leader"), answer("200 OK", "{\"apps\":["),
        answer("200 OK", "<html>"), answer("200 OK", std::string(20'001, ' ')), cut,
        std::string{"\x16\x03\x01 nonsense"}, std::string{}}) {
    CAPTURE(said);
    Followed followed;
    followed.options.response_timeout = Duration{50};
    followed.options.max_response_bytes = 20'000;
    followed.server().apps = {{"/a", app_text("a", Says::no)}};
    followed.start();
    REQUIRE(followed.comes_to("a=unhealthy"));
    followed.server().instead = [&](const std::string& target) {
      return target.starts_with("/v2/events") ? std::nullopt : std::optional{said};
    };
    followed.server().event("health_status_changed_event", "/a");
    REQUIRE(followed.until([&] { return followed.status().state == "waiting"; }));
    CHECK(followed.status().last_error.starts_with(followed.server().url() + ": "));
    CHECK_FALSE(followed.client->status().reachable);
    CHECK(followed.shown() == "a=unhealthy");
    followed.server().apps = {{"/a", app_text("a", Says::yes)}};
    followed.server().instead = nullptr;
    REQUIRE(followed.comes_to("a=healthy"));
    CHECK(followed.until([&] { return followed.status().last_error.empty(); }));
  }
}

TEST_CASE("an answer as large as is read is taken, and one octet more changes nothing") {
  Followed followed;
  followed.options.max_response_bytes = 4000;
  const auto sized = [&](Says says, std::size_t octets) {
    std::string app = app_text("a", says);
    app.insert(1, octets - app.size() - std::string{R"({"app":})"}.size(), ' ');
    return app;
  };
  followed.server().apps = {{"/a", app_text("a", Says::yes)}};
  followed.start();
  REQUIRE(followed.comes_to("a=healthy"));
  followed.server().apps["/a"] = sized(Says::no, 4000);
  followed.server().event("health_status_changed_event", "/a");
  REQUIRE(followed.comes_to("a=unhealthy"));
  followed.server().apps["/a"] = sized(Says::yes, 4001);
  followed.server().event("health_status_changed_event", "/a");
  REQUIRE(followed.until(
      [&] { return followed.status().last_error.find("4000 bytes") != std::string::npos; }));
  CHECK(followed.shown() == "a=unhealthy");
}

TEST_CASE("a burst of events costs few questions") {
  Followed followed;
  followed.server().apps = {{"/a", app_text("a", Says::yes)}, {"/b", app_text("b", Says::yes)}};
  followed.start();
  REQUIRE(followed.comes_to("a=healthy b=healthy"));
  followed.server().apps["/a"] = app_text("a", Says::no);
  std::string burst;
  for (int i = 0; i < 10'000; ++i) {
    burst += "event: status_update_event\r\ndata: {\"appId\":\"/" +
             (i % 2 == 0 ? std::string{"a"} : "x" + std::to_string(i)) + "\"}\r\n\r\n";
  }
  followed.server().say(burst);
  REQUIRE(followed.comes_to("a=unhealthy b=healthy"));
  REQUIRE(followed.until([&] {
    return followed.counts("muster_marathon_events_total{type=\"status_update_event\"} 10000");
  }));
  followed.server().apps["/b"] = app_text("b", Says::no);
  followed.server().event("status_update_event", "/b");
  REQUIRE(followed.comes_to("a=unhealthy b=unhealthy"));
  CHECK(followed.server().requests.size() < 500);
}

TEST_CASE("a silent stream is left, and one that ends at once is tried again with pauses") {
  Followed followed;
  followed.options.silence_limit = Duration{50};
  followed.server().apps = {{"/a", app_text("a", Says::yes)}};
  followed.start();
  REQUIRE(followed.until([&] { return followed.server().asked("/v2/events") >= 3; }));
  CHECK(followed.news_heard == 1);
  followed.server().instead = [](const std::string& target) {
    return target.starts_with("/v2/events")
               ? std::optional<std::string>{"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n"}
               : std::nullopt;
  };
  const std::size_t before = followed.server().requests.size();
  followed.run_for(Duration{200});
  CHECK(followed.server().requests.size() - before < 100);
  CHECK(followed.shown() == "a=healthy");
}

TEST_CASE("an instance that waits for a Marathon that is away is let in after some time") {
  Followed followed;
  followed.options.release_pending = Duration{200};
  followed.server().apps = {{"/a", app_text("a", Says::no)}};
  followed.start();
  REQUIRE(followed.comes_to("a=unhealthy"));
  followed.server().apps["/new"] = app_text("new", Says::nothing, 110);
  followed.server().event("status_update_event", "/new");
  REQUIRE(followed.comes_to("a=unhealthy new=pending"));
  followed.server().instead = [](const std::string&) { return answer("502 Bad Gateway", ""); };
  followed.server().cut();
  followed.run_for(Duration{50});
  CHECK(followed.shown() == "a=unhealthy new=pending");
  CHECK(followed.comes_to("a=unhealthy"));
}

TEST_CASE("a leader outside the list that wants credentials is polled through its standby") {
  Followed followed{2};
  followed.options.access.bearer_token = "t";
  followed.options.urls = {*http::Url::parse(followed.server(0).url())};
  followed.server(0).apps = {{"/a", app_text("a", Says::yes)}};
  followed.server(0).instead = [&](const std::string& target) {
    return target.starts_with("/v2/events")
               ? std::optional{answer("302 Found", "",
                                      "Location: " + followed.server(1).url() + "/v2/events\r\n")}
               : std::nullopt;
  };
  followed.server(1).instead = [](const std::string&) { return answer("401 Unauthorized", ""); };
  followed.start();
  REQUIRE(followed.comes_to("a=healthy"));
  CHECK(followed.until([&] { return followed.status().state == "polling"; }));
  CHECK(followed.counts("muster_marathon_problems_total{kind=\"events\"} 1"));
}

TEST_CASE("a wrong password is said once, and asked with again after long pauses") {
  Followed followed;
  followed.options.access.basic_user = "u";
  followed.options.denied_min = Duration{60'000};
  followed.options.denied_max = Duration{60'000};
  followed.server().instead = [](const std::string&) {
    return answer("401 Unauthorized", "<html>");
  };
  followed.start();
  REQUIRE(followed.until([&] { return followed.status().state == "waiting"; }));
  followed.run_for(Duration{100});
  CHECK(followed.server().requests.size() == 1);
  CHECK(followed.status().last_error.starts_with(followed.server().url() + ": 401: "));
  CHECK(followed.status().last_error.find("rejected") != std::string::npos);
  CHECK(followed.counts("muster_marathon_problems_total{kind=\"credentials\"} 1"));
  CHECK(followed.counts("muster_marathon_requests_total{result=\"denied\"} 1"));
}

TEST_CASE("an app that this user may not see costs nothing else") {
  Followed followed;
  followed.server().apps = {{"/a", app_text("a", Says::yes)}};
  followed.server().instead = [](const std::string& target) {
    return target.starts_with("/v2/apps/secret") ? std::optional{answer("403 Forbidden", "{}")}
                                                 : std::nullopt;
  };
  followed.start();
  REQUIRE(followed.comes_to("a=healthy"));
  followed.server().event("status_update_event", "/secret");
  REQUIRE(followed.until([&] { return followed.server().asked("/v2/apps/secret") == 1; }));
  followed.server().apps["/a"] = app_text("a", Says::no);
  followed.server().event("health_status_changed_event", "/a");
  CHECK(followed.comes_to("a=unhealthy"));
  CHECK(followed.server().asked("/v2/events") == 1);
}

TEST_CASE("one that is not ready yet is asked again") {
  Followed followed;
  followed.server().apps = {{"/a", app_text("a", Says::yes)}};
  followed.server().info = R"({"version":"1.8.222","frameworkId":null})";
  followed.start();
  REQUIRE(followed.until([&] { return followed.status().state == "waiting"; }));
  CHECK(followed.status().last_error.find("framework ID") != std::string::npos);
  followed.server().info = R"({"version":"1.8.222","frameworkId":"F","elected":true})";
  CHECK(followed.comes_to("a=healthy"));
}

TEST_CASE("a question that Marathon answers with something else has all apps read again") {
  const auto under = [](Says says) {
    std::string text = app_text("t", says);
    return text.replace(text.find("/t"), 2, "/a/tasks");
  };
  Followed followed;
  followed.server().apps = {{"/a", app_text("a", Says::yes)}, {"/a/tasks", under(Says::yes)}};
  followed.server().instead = [](const std::string& target) {
    return target.starts_with("/v2/apps/a/tasks")
               ? std::optional{answer("200 OK", R"({"tasks":[]})")}
               : std::nullopt;
  };
  followed.start();
  REQUIRE(followed.comes_to("a=healthy t=healthy"));
  followed.server().apps["/a/tasks"] = under(Says::no);
  followed.server().event("health_status_changed_event", "/a/tasks");
  CHECK(followed.comes_to("a=healthy t=unhealthy"));
}

TEST_SUITE_END();
