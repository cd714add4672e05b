#include <chrono>
#include <string>

#include <doctest/doctest.h>

#include "followed.hpp"

using namespace muster;
using namespace muster::marathon;
using namespace muster::marathon::testing;

TEST_SUITE_BEGIN("marathon/io/client");

TEST_CASE("all apps are read once, and then the one that an event names") {
  Followed followed;
  followed.server().apps = {{"/a", app_text("a", Says::yes)}, {"/b", app_text("b", Says::nothing)}};
  followed.start();
  REQUIRE(followed.comes_to("a=healthy"));
  CHECK(followed.snapshots == 1);
  CHECK(followed.apps.at("/b").service_ports == std::vector{*Port::from(10'000)});
  CHECK(followed.asked_for == std::vector<std::string>{"F"});
  REQUIRE(followed.until([&] { return followed.status().state == "following"; }));
  CHECK(followed.client->status().reachable);
  CHECK(followed.status().framework.str() == "F");
  CHECK(followed.status().version == "1.8.222");
  CHECK(followed.status().apps == 2);

  followed.server().apps["/a"] = app_text("a", Says::no);
  const auto before = std::chrono::steady_clock::now();
  followed.server().event("health_status_changed_event", "/a");
  REQUIRE(followed.comes_to("a=unhealthy"));
  MESSAGE("a verdict took " << (std::chrono::steady_clock::now() - before) /
                                   std::chrono::microseconds{1}
                            << " us");
  CHECK(followed.verdicts.begin()->second.cause == "refused");
  CHECK(followed.server().asked("/v2/apps/a?embed=app.tasks&") == 1);
  CHECK(followed.server().asked("/v2/apps?embed=apps.tasks&") == 1);

  followed.server().apps.erase("/a");
  followed.server().event("app_terminated_event", "/a");
  REQUIRE(followed.comes_to(""));
  CHECK_FALSE(followed.apps.contains("/a"));
  const std::string& events = followed.server().requests.at(1);
  CHECK(events.starts_with("GET /v2/events?"));
  CHECK(events.find("event_type=event_stream_attached") != std::string::npos);
  CHECK(events.find("Accept: text/event-stream\r\n") != std::string::npos);
  CHECK(followed.counts("muster_marathon_apps 1"));
  CHECK(followed.counts("muster_marathon_answering 1"));
  CHECK(followed.counts("muster_marathon_events_total{type=\"app_terminated_event\"} 1"));
}

TEST_CASE("a change of an app that Marathon does not check costs one question") {
  const auto app = [](int version) {
    return R"({"id":"/a","version":"2018-04-15T14:39:0)" + std::to_string(version) +
           R"(.000Z","portDefinitions":[{"port":1000)" + std::to_string(version) + "}]}";
  };
  const auto event = [](const std::string& type, const std::string& data) {
    return "event: " + type + "\r\ndata: " + data + "\r\n\r\n";
  };
  const auto of_instance = [&](int version) {
    const std::string when = R"("2018-04-15T14:39:0)" + std::to_string(version) + ".000Z\"";
    return event("status_update_event", R"({"appId":"/a","version":)" + when + "}") +
           event("instance_changed_event", R"({"runSpecId":"/a","runSpecVersion":)" + when + "}");
  };
  Followed followed;
  followed.server().apps = {{"/a", app(1)}, {"/b", app_text("b", Says::yes)}};
  followed.start();
  REQUIRE(followed.comes_to("b=healthy"));
  const auto port_is = [&](std::uint64_t port) {
    return [&followed, port] {
      return followed.apps.at("/a").service_ports == std::vector{*Port::from(port)};
    };
  };
  for (const int version : {2, 3}) {
    followed.server().apps["/a"] = app(version);
    followed.server().say(of_instance(version) + of_instance(version));
    CHECK(followed.until(port_is(10'000 + static_cast<std::uint64_t>(version))));
    followed.server().say(
        of_instance(version) +
        event("deployment_success",
              R"({"plan":{"steps":[{"actions":[{"app":"/a"}]}],"version":"2018-04-15T14:39:0)" +
                  std::to_string(version) + R"(.000Z"}})"));
  }
  // What comes behind it has been answered, so nothing is on its way.
  followed.server().apps["/b"] = app_text("b", Says::no);
  followed.server().event("health_status_changed_event", "/b");
  REQUIRE(followed.comes_to("b=unhealthy"));
  CHECK(followed.server().asked("/v2/apps/a?embed=app.tasks&") == 2);
}

TEST_CASE("until it is active nobody is asked anything, and each time it begins anew") {
  Followed followed;
  followed.server().apps = {{"/a", app_text("a", Says::yes)}};
  followed.start(false);
  followed.run_for(Duration{50});
  CHECK(followed.server().requests.empty());
  CHECK(followed.status().state == "inactive");
  followed.client->set_active(true);
  REQUIRE(followed.comes_to("a=healthy"));
  followed.client->set_active(false);
  REQUIRE(followed.until([&] { return followed.status().state == "inactive"; }));
  const std::size_t asked = followed.server().requests.size();
  followed.run_for(Duration{50});
  CHECK(followed.server().requests.size() == asked);
  CHECK_FALSE(followed.client->status().reachable);
  CHECK(followed.shown() == "a=healthy");  // what was said stays
  followed.client->set_active(true);
  REQUIRE(followed.until([&] { return followed.snapshots == 2; }));
  followed.client->set_active(false);
  followed.client->set_active(true);
  REQUIRE(followed.until([&] { return followed.snapshots == 3; }));
}

TEST_CASE("a new leader takes nothing out, whatever it has forgotten") {
  Followed followed{2};
  for (const auto& each : followed.servers) {
    each->apps = {{"/bad", app_text("bad", Says::no)}, {"/good", app_text("good", Says::yes)}};
  }
  followed.start();
  REQUIRE(followed.comes_to("bad=unhealthy good=healthy"));
  REQUIRE(followed.until([&] {
    return followed.status(0).state == "standby" || followed.status(1).state == "standby";
  }));
  const std::size_t leader = followed.status(0).state == "standby" ? 1 : 0;
  const std::size_t next = 1 - leader;
  // One that started while the leader was followed waits for its check.
  followed.server(leader).apps["/new"] = app_text("new", Says::nothing, 110);
  followed.server(leader).event("status_update_event", "/new");
  REQUIRE(followed.comes_to("bad=unhealthy good=healthy new=pending"));
  followed.server(next).apps = {{"/bad", app_text("bad", Says::nothing)},
                                {"/good", app_text("good", Says::nothing)},
                                {"/new", app_text("new", Says::nothing, 110)}};
  followed.server(leader).instead = [](const std::string&) {
    return answer("503 Service Unavailable", "<html><title>Error 503</title></html>");
  };
  followed.server(leader).cut();
  REQUIRE(followed.comes_to("bad=unhealthy good=healthy"));
  CHECK(followed.snapshots == 1);
  CHECK(followed.client->status().reachable);
  CHECK(followed.until([&] {
    const std::string error = followed.status(leader).last_error;
    return error.starts_with(followed.server(leader).url() + ": 503: ") &&
           error.find("leader") != std::string::npos;
  }));
  followed.server(next).apps["/bad"] = app_text("bad", Says::yes, 10, 2);
  followed.server(next).event("health_status_changed_event", "/bad");
  CHECK(followed.comes_to("bad=healthy good=healthy"));
}

TEST_CASE("heartbeats keep a stream open") {
  Followed followed;
  followed.options.silence_limit = Duration{200};

  followed.server().apps = {{"/a", app_text("a", Says::yes)}};
  followed.start();
  REQUIRE(followed.comes_to("a=healthy"));
  for (int i = 0; i < 30; ++i) {
    followed.server().say(i % 2 == 0 ? "\r" : "\n");
    followed.run_for(Duration{20});
  }
  CHECK(followed.server().asked("/v2/events") == 1);
}

TEST_CASE("an instance that waits is looked at again, should its event get lost") {
  Followed followed;
  followed.options.pending_interval = Duration{20};
  followed.server().apps = {{"/a", app_text("a", Says::yes)}};
  followed.start();
  REQUIRE(followed.comes_to("a=healthy"));
  followed.server().apps["/new"] = app_text("new", Says::nothing, 110);
  followed.server().event("status_update_event", "/new");
  REQUIRE(followed.comes_to("a=healthy new=pending"));
  followed.server().apps["/new"] = app_text("new", Says::yes, 110, 20);
  CHECK(followed.comes_to("a=healthy new=healthy"));
  CHECK(followed.server().asked("/v2/apps?") == 1);
}

TEST_CASE("a Marathon without an event stream is polled") {
  Followed followed;
  followed.server().apps = {{"/a", app_text("a", Says::yes)}};
  followed.server().instead = [](const std::string& target) {
    return target.starts_with("/v2/events")
               ? std::optional{answer("405 Method Not Allowed", "<html>")}
               : std::nullopt;
  };
  followed.start();
  REQUIRE(followed.comes_to("a=healthy"));
  CHECK(followed.until([&] { return followed.status().state == "polling"; }));
  followed.server().apps["/a"] = app_text("a", Says::no);
  REQUIRE(followed.comes_to("a=unhealthy"));
  followed.server().apps["/new"] = app_text("new", Says::nothing, 110);
  REQUIRE(followed.comes_to("a=unhealthy new=pending"));
  CHECK(followed.server().asked("/v2/events") == 1);
}

TEST_CASE(
    "a standby redirects to its leader, which gets the credentials only if it is in the list") {
  for (const bool listed : {false, true}) {
    CAPTURE(listed);
    Followed followed{2};
    followed.options.access.basic_user = "u";
    followed.options.access.basic_secret = "p";
    for (const auto& each : followed.servers) each->apps = {{"/a", app_text("a", Says::yes)}};
    followed.options.urls = {*http::Url::parse(followed.server(0).url())};
    if (listed) followed.options.urls.push_back(*http::Url::parse(followed.server(1).url()));
    followed.server(0).instead = [&](const std::string& target) {
      return target.starts_with("/v2/events")
                 ? std::optional{answer("302 Found", "",
                                        "Location: " + followed.server(1).url() + target + "\r\n")}
                 : std::nullopt;
    };
    followed.start();
    REQUIRE(followed.comes_to("a=healthy"));
    followed.server(0).apps["/a"] = followed.server(1).apps["/a"] = app_text("a", Says::no);
    followed.server(1).event("health_status_changed_event", "/a");
    REQUIRE(followed.comes_to("a=unhealthy"));
    for (const std::string& request : followed.server(0).requests) {
      CHECK(request.find("Authorization: Basic") != std::string::npos);
    }
    REQUIRE_FALSE(followed.server(1).requests.empty());
    for (const std::string& request : followed.server(1).requests) {
      CHECK((request.find("Authorization") != std::string::npos) == listed);
    }
    if (!listed) CHECK(followed.server(1).asked("/v2/apps") == 0);
  }
}

TEST_CASE("several Marathons are followed side by side, each for its framework") {
  Followed followed{3};
  followed.server(0).apps = followed.server(1).apps = {{"/a", app_text("a", Says::yes)}};
  followed.server(2).info = R"({"frameworkId":"G","version":"1.11"})";
  followed.server(2).apps = {{"/a", app_text("a", Says::no)}};
  followed.start();
  REQUIRE(followed.comes_to("a=healthy a=unhealthy"));
  CHECK(followed.snapshots == 2);
  CHECK(followed.server(0).streams + followed.server(1).streams == 1);
  CHECK(followed.server(2).streams == 1);
}

TEST_CASE("what another node was told of a Marathon is gone on with") {
  Followed followed;
  followed.known = {{{FrameworkId{"F"}, TaskId{"a"}}, Health::unhealthy, 7, "500"}};
  followed.server().apps = {{"/a", app_text("a", Says::nothing)}};
  followed.start();
  REQUIRE(followed.comes_to("a=unhealthy"));
  CHECK(followed.verdicts.begin()->second.since_seconds == 7);
}

TEST_SUITE_END();
