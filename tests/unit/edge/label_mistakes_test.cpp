// What clients get while an app has a mistake in its labels.

#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "tests/unit/edge/emulated_ingress.hpp"

namespace muster::edge {
namespace {

using namespace edge::testing;

const std::string kAllowlist = "BACKEND_NETWORK_ALLOWED_ACL";
const Labels kSite{{"VHOST", "a.org"}};
const Labels kPortal{{"VHOST", "a.org"}, {"AUTH", auth_of("joe")}};
const Labels kApi{{"VHOST", "a.org"}, {"PATH", "/api"}};
const Labels kInvalid{{"BALANCE", "fastest"}};
const Labels kRejected{{"BACKEND_SERVER_OPTIONS", kRejectedTemplate}};

/// The second labels win.
Labels with(const Labels& labels, Labels changes) {
  changes.insert(labels.begin(), labels.end());
  return changes;
}

Labels oversized() {
  Labels labels;
  for (int i = 0; i < 5; ++i) labels["NOTE" + std::to_string(i)] = std::string(kMaxEdgeLabel, 'x');
  return labels;
}

const std::vector<Labels> kMistakes{kInvalid,
                                    kRejected,
                                    oversized(),
                                    {{"ENABLED", "ture"}},
                                    {{"BACKEND_WEIGHT", "high"}},
                                    {{"AUTH", "a:b:c"}},
                                    {{"AUTH", auth_of("joe")}, {"MODE", "tcp"}}};

TEST_CASE("edge mistakes: a broken app keeps its route, also without tasks") {
  for (const Labels& mistake : kMistakes) {
    INFO(mistake.begin()->first);
    EmulatedIngress ingress;
    ingress.deploy("/site", kSite);
    ingress.deploy("/api", with(kApi, mistake));
    CHECK(ingress.get("a.org", "/api/x") == "503");
    CHECK(ingress.get("a.org", "/") == "/site:0");
    ingress.end(ingress.make_task("/api", {}));
    ingress.restart_daemon();
    CHECK(ingress.get("a.org", "/api/x") == "503");
    ingress.apps.review_empty_apps([](const auto&, const auto&) { return ScheduledApp{}; }, true,
                                   {});
    ingress.reload();
    CHECK(ingress.get("a.org", "/api/x") == "/site:0");  // Marathon has deleted the app
  }
}

TEST_CASE("edge mistakes: the routes that need a broken app's password get status 503") {
  for (const Labels& mistake : kMistakes) {
    for (const char* host : {"www.a.org", "*.a.org"}) {
      INFO(mistake.begin()->first, " on ", host);
      const Labels portal = with(kPortal, {{"VHOST", host}});
      const Labels api = with(kApi, {{"VHOST", "www.a.org"}});
      EmulatedIngress ingress;
      ingress.deploy("/api", api);
      ingress.deploy("/beta", with(api, {{"CANARY_PERCENT", "50"}}));
      ingress.deploy("/own", with(api, {{"PATH", "/own"}, {"AUTH", auth_of("ann")}}));
      ingress.deploy("/portal", with(portal, mistake));
      CHECK(ingress.get("www.a.org", "/api") == "503");
      if (!mistake.contains("BACKEND_WEIGHT"))
        CHECK(ingress.get("www.a.org", "/own", {"ann"}) == "/own:0");
      ingress.deploy("/portal", portal);
      CHECK(ingress.get("www.a.org", "/api") == "401");
      CHECK(ingress.get("www.a.org", "/api", {"joe"}) == "/api:0 /beta:0");
    }
  }
}

TEST_CASE("edge mistakes: a change of the password causes no status 503") {
  EmulatedIngress ingress;
  ingress.deploy("/api", kApi);
  ingress.deploy("/portal", kPortal);
  ingress.put(ingress.make_task("/portal", with(kPortal, {{"AUTH", auth_of("ann")}})));
  CHECK(ingress.get("a.org", "/api") == "401");
  CHECK(ingress.get("a.org", "/api", {"joe"}) == "/api:0");
  CHECK(ingress.get("a.org", "/", {"joe"}) == "/portal:0");
  ingress.reload();
  CHECK(ingress.get("a.org", "/api", {"ann"}) == "/api:0");
}

TEST_CASE("edge mistakes: an access rule under a wrong name closes the port") {
  std::string networks;
  while (networks.size() <= kMaxEdgeLabel) networks += "10.1.2.0/24 ";
  const Labels strays{{"AUHT", auth_of("joe")},
                      {"/HAPROXY_AUTH", auth_of("joe")},
                      {"/HAPROXY_1_AUTH", auth_of("joe")},
                      {"/HAPROXI_0_AUTH", auth_of("joe")},
                      {"NETWORK_ALLOWED_ACL", "10.0.0.0/8"},
                      {"HTTP_" + kAllowlist, "10.0.0.0/8"},
                      {"/HAPROXY_1_" + kAllowlist, "10.0.0.1, fd00::/8"},
                      {"ALLOWED", networks}};
  for (const auto& stray : strays) {
    INFO(stray.first);
    EmulatedIngress ingress;
    ingress.deploy("/api", kApi);
    ingress.deploy("/portal", with(kSite, {stray}));
    CHECK(ingress.get("a.org") == "503");
    CHECK(ingress.get_by_app_id("/portal") == "503");
    CHECK(ingress.get_by_service_port("/portal", 0) == "503");
    CHECK(ingress.get("a.org", "/api") == (stray.second == auth_of("joe") ? "503" : "/api:0"));
    for (const LabelProblem& problem : ingress.apps.problems().at("/portal")) {
      CHECK_FALSE(problem.what.contains("saHW9GdxihkGQ"));
    }
  }
}

TEST_CASE("edge mistakes: other unknown labels close nothing") {
  const Labels unknown{{"AUHT", "true"},
                       {"LOGIN", "a:b:c"},
                       {"/HAPROXY_1_BIND_ADDR", "10.0.0.1"},
                       {"/HAPROXY_1_VHOST", "10.0.0.1"},
                       {"/HAPROXY_VHOST", "10.0.0.1"},
                       {"/DATABASE", "10.0.0.1"},
                       {"/PROXY_AUTH", auth_of("joe")}};
  EmulatedIngress ingress;
  ingress.deploy("/site", with(kSite, unknown));
  CHECK(ingress.get("a.org") == "/site:0");
}

TEST_CASE("edge mistakes: a misspelled access rule spares other ports, and those that have one") {
  EmulatedIngress ingress;
  ingress.deploy("/app", with(kSite, {{"AUHT", auth_of("joe")}, {"/HAPROXY_1_VHOST", "b.org"}}), 2);
  CHECK(ingress.get("a.org") == "503");
  CHECK(ingress.get("b.org") == "/app:1");
  CHECK(ingress.get_by_app_id("/app") == "503");
  ingress.deploy(
      "/app", with(kPortal, {{"/HAPROXY_AUTH", auth_of("joe")}, {"/HAPROXY_1_VHOST", "b.org"}}), 2);
  CHECK(ingress.get("a.org", "/", {"joe"}) == "/app:0");
  CHECK(ingress.get("b.org") == "503");
}

TEST_CASE("edge mistakes: a deployment that adds a port with AUTH closes nothing") {
  for (const bool has_service_ports : {true, false}) {
    CAPTURE(has_service_ports);
    EmulatedIngress ingress;
    const auto redefine = [&](const Labels& old_labels, const Labels& labels, std::uint16_t ports) {
      ingress.deploy("/app", old_labels);
      Task old_task = ingress.make_task("/app", old_labels);
      MarathonApp definition = *ingress.make_task("/app", labels, ports).app;
      if (!has_service_ports) definition.service_ports.clear();
      old_task.app = Shared{std::move(definition)};
      ingress.put(old_task);
    };
    const Labels added =
        with(kSite, {{"/HAPROXY_1_VHOST", "b.org"}, {"/HAPROXY_1_AUTH", auth_of("joe")}});
    redefine(kSite, added, 2);
    CHECK(ingress.get("a.org") == "/app:0");
    redefine(kPortal, added, 1);  // only the index of AUTH changes
    ingress.reload();
    CHECK(ingress.get("a.org") == "503");
  }
}

TEST_CASE("edge mistakes: a broken second app does not disturb the app with the same route") {
  for (const Labels& mistake : kMistakes) {
    for (const char* broken : {"/a", "/z"}) {
      INFO(mistake.begin()->first, " in ", broken);
      EmulatedIngress ingress;
      ingress.deploy("/site", kSite);
      ingress.deploy("/v1", with(kApi, {{"AUTH", auth_of("ann")}}));
      ingress.deploy(
          broken,
          with(with(kPortal, {{"BACKEND_WEIGHT", "9"}, {"REDIRECT_TO_HTTPS", "true"}}), mistake));
      CHECK(ingress.get("a.org") == "/site:0");
      CHECK(ingress.get("a.org", "/api", {"ann"}) == "/v1:0");
      ingress.deploy("/v1", kApi);
      CHECK(ingress.get("a.org", "/api") == "503");
      ingress.deploy("/site", with(kSite, {{"AUTH", auth_of("ann")}}));
      CHECK(ingress.get("a.org", "/api") == "401");
      CHECK(ingress.get("a.org", "/api", {"ann"}) == "/v1:0");
    }
  }
}

TEST_CASE("edge mistakes: a standby or canary replaces a broken app only if it is protected too") {
  const Labels api = with(kApi, {{"AUTH", auth_of("joe")}});
  for (const Labels& mistake : {kInvalid, kRejected}) {
    for (const Labels& role : {Labels{{"BACKEND_WEIGHT", "-1"}}, Labels{{"CANARY_PERCENT", "5"}}}) {
      INFO(mistake.begin()->first, " with ", role.begin()->first);
      EmulatedIngress ingress;
      ingress.deploy("/site", kSite);
      ingress.deploy("/api", with(api, mistake));
      ingress.deploy("/spare", with(kApi, role));
      CHECK(ingress.get("a.org", "/api") == "503");
      ingress.deploy("/spare", with(api, role));
      CHECK(ingress.get("a.org", "/api", {"joe"}) == "/spare:0");
    }
  }
}

TEST_CASE("edge mistakes: a broken canary or new version leaves the route to the working app") {
  const Labels group{{"/HAPROXY_DEPLOYMENT_GROUP", "shop"},
                     {"/HAPROXY_DEPLOYMENT_STARTED_AT", "2026"}};
  for (const Labels& role : {Labels{{"CANARY_PERCENT", "50"}},
                             with(group, {{"/HAPROXY_DEPLOYMENT_STARTED_AT", "2027"}})}) {
    EmulatedIngress ingress;
    ingress.deploy("/old", with(kSite, group));
    ingress.deploy("/new", with(with(kSite, role), kInvalid));
    CHECK(ingress.get("a.org") == "/old:0");
  }
}

TEST_CASE("edge mistakes: a port claims no route that it could not serve") {
  const std::vector<Labels> rows{{{"VHOST", "www.shop.org"}, {"PATH", "/api"}},
                                 {{"VHOST", "*.shop.org"}},
                                 with(kApi, {{"ENABLED", "false"}}),
                                 with(kApi, {{"GROUP", "internal"}}),
                                 with(kApi, {{"PATH", "api"}}),
                                 with(kApi, {{"PATH", "-m reg ^/api"}})};
  for (const Labels& labels : rows) {
    INFO(labels.begin()->second);
    EmulatedIngress ingress{ReservedDomains{{"shop.org", "/shop"}}};
    ingress.deploy("/shop/web", {{"VHOST", "www.shop.org"}});
    ingress.deploy("/any", {{"VHOST", "*.org"}});
    ingress.deploy("/broken", with(with(labels, kInvalid), {{"AUTH", auth_of("joe")}}));
    CHECK(ingress.get("www.shop.org", "/api") == "/shop/web:0");
    CHECK(ingress.get("a.org", "/api") == "/any:0");
  }
}

}  // namespace
}  // namespace muster::edge
