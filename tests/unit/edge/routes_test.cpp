#include "edge/core/routes.hpp"

#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "edge/core/lookup.hpp"
#include "edge/core/rollout.hpp"
#include "tests/unit/edge/samples.hpp"

namespace muster::edge {
namespace {

using namespace edge::testing;

AppRules at(const std::string& app, const std::string& hosts, const std::string& paths = {},
            const std::string& weight = {}) {
  return rules_of(app, {{"HAPROXY_0_VHOST", hosts},
                        {"HAPROXY_0_PATH", paths.empty() ? "/" : paths},
                        {"HAPROXY_0_BACKEND_WEIGHT", weight}});
}

std::string shown(const Routes& routes) {
  std::string out;
  for (const auto& [key, route] : routes.paths()) out += key + " → " + route.to.app + '\n';
  return out;
}

TEST_CASE("edge routes: each prefix follows the first matching rule") {
  Routes routes;
  routes.set(at("/web", "a.org"));
  routes.set(at("/api", "a.org", "/api", "2"));
  CHECK(shown(routes) == "a.org/ → /web\na.org/api → /api\n");
  CHECK(routes.zones() == std::map<std::string, std::string>{{"a.org/", "a.org"}});
  // Paths outside /api/v2 match a rule that precedes the others.
  routes.set(at("/all", "a.org", "/", "3"));
  CHECK(shown(routes) == "a.org/ → /all\na.org/api → /all\n");
  constexpr auto kStandby = Shadowed::Role::standby;
  CHECK((routes.shadowed() ==
         std::vector<Shadowed>{{{"/api", 0}, {"/all", 0}, "a.org/api"},
                               {{"/web", 0}, {"/all", 0}, "a.org/", kStandby},
                               {{"/api", 0}, {"/all", 0}, ":10000", kStandby, true},
                               {{"/web", 0}, {"/all", 0}, ":10000", kStandby}}));
  routes.erase("/all");
  routes.erase("/web");
  CHECK(shown(routes) == "a.org/api → /api\n");
  CHECK(routes.find("a.org", "/") == nullptr);
  routes.erase("/api");
  CHECK((routes.paths().empty() && routes.zones().empty() && routes.ports().empty()));
}

TEST_CASE("edge routes: among equal weights, the longer path wins") {
  for (const char* shorter : {"/api", "-i /api"}) {
    for (const char* longer : {"/api/v2", "-i /api/v2"}) {
      INFO(shorter, " and ", longer);
      Routes routes;
      routes.set(rules_of("/v1", {{"HAPROXY_0_VHOST", "a.org"},
                                  {"HAPROXY_0_PATH", shorter},
                                  {"HAPROXY_0_PORT", "10001"},
                                  {"HAPROXY_0_REDIRECT_TO_HTTPS", "true"},
                                  {"HAPROXY_0_AUTH", "realm:user:saHW9GdxihkGQ"}}));
      routes.set(at("/v2", "a.org", longer));
      CHECK((*routes.find("a.org", "/api/v2/x") == Route{{"/v2", 0}, true, AppPort{"/v1", 0}, {}}));
      CHECK(routes.find("a.org", "/api/v1")->to.app == "/v1");
      CHECK(routes.shadowed().empty());
      routes.set(at("/v2", "a.org", longer, "-1"));
      CHECK(routes.find("a.org", "/api/v2/x")->to.app == "/v1");
      routes.set(rules_of("/v2", {{"HAPROXY_0_VHOST", "a.org"},
                                  {"HAPROXY_0_PATH", longer},
                                  {"HAPROXY_0_CANARY_PERCENT", "5"}}));
      CHECK(routes.find("a.org", "/api/v2/x")->to.app == "/v1");
    }
  }
}

TEST_CASE("edge routes: paths of any letter case have zones") {
  Routes routes;
  routes.set(at("/web", "a.org"));
  routes.set(at("/api", "a.org", "-i /Api", "2"));
  routes.set(at("/old", "a.org", "/API/old", "3"));
  CHECK(routes.zones() ==
        std::map<std::string, std::string>{{"a.org/", "a.org>"}, {"a.org/api", "a.org>/api>"}});
  CHECK(shown(routes) == "a.org>/ → /web\na.org>/api>/ → /api\na.org>/api>/API/old → /old\n");
  CHECK(routes.find("A.org:443", "/aPI/old")->to.app == "/api");
  CHECK(routes.find("a.org", "/API/old/x")->to.app == "/old");
}

TEST_CASE("edge routes: an exact host takes precedence over a wildcard") {
  Routes routes;
  routes.set(at("/any", "*.a.org", "/", "9"));
  routes.set(at("/www", "www.a.org", "/x"));
  CHECK(routes.find("www.a.org", "/x")->to.app == "/www");
  CHECK(routes.find("www.a.org", "/y")->to.app == "/any");
  CHECK(routes.find("other.a.org", "/x")->to.app == "/any");
  CHECK(routes.find("a.org", "/x") == nullptr);
  CHECK(routes.find("x.www.a.org", "/x") == nullptr);  // as with certificates
  (void)routes.consume_changes();
  routes.erase("/any");
  CHECK(routes.consume_changes().paths == std::set<std::string>{"*.a.org/"});
}

TEST_CASE("edge routes: changes list added, modified and removed routes") {
  Routes routes;
  routes.set(at("/web", "a.org"));
  routes.set(at("/api", "b.org"));
  CHECK(routes.consume_changes().paths == std::set<std::string>{"a.org/", "b.org/"});
  routes.set(at("/web", "a.org"));
  CHECK(routes.consume_changes().empty());
  routes.set(at("/web", "c.org"));
  const auto changes = routes.consume_changes();
  CHECK(changes.paths == std::set<std::string>{"a.org/", "c.org/"});
  CHECK(changes.zones == changes.paths);
  CHECK(changes.ports.empty());
}

TEST_CASE(
    "edge routes: a service port belongs to one app, unless the apps bind different addresses") {
  Routes routes;
  const auto tcp = [](const std::string& app, const std::string& address) {
    return rules_of(app, {{"HAPROXY_0_PORT", "5432"}, {"HAPROXY_0_BIND_ADDR", address}});
  };
  routes.set(tcp("/b", ""));
  routes.set(tcp("/a", "*"));
  routes.set(tcp("/c", "10.0.0.1"));
  const Bind all{port(5432), {}};
  CHECK((routes.ports() ==
         std::map<Bind, AppPort>{{all, {"/a", 0}},
                                 {{port(5432), IpAddress::parse("10.0.0.1")}, {"/c", 0}}}));
  (void)routes.consume_changes();
  routes.erase("/a");
  CHECK(routes.consume_changes().ports == std::set<Bind>{all});
  CHECK(routes.ports().at(all).app == "/b");
}

TEST_CASE("edge routes: the text form omits defaults") {
  CHECK(route_text({{"/a", 0}, false, {}, {}}, "a_0") == "a_0");
  CHECK(route_text({{"/a", 0}, true, {}, {}}, "a_0") == "a_0|s");
  CHECK(route_text({{"/a", 0}, true, AppPort{"/b", 0}, "/x"}, "a_0", "b_0") == "a_0|s|b_0|/x");
  CHECK(route_text({{"/a", 0}, false, {}, "/x"}, "a_0") == "a_0|||/x");
}

std::vector<TaskId> tasks(const std::string& ids) {
  std::vector<TaskId> out;
  for (const char id : ids) out.emplace_back(std::string(1, id));
  return out;
}

TEST_CASE("edge routes: old instances of a deployment group drain as new ones become ready") {
  struct Row {
    std::string old;
    std::string young;
    std::size_t healthy;
    std::uint32_t target;
    std::string draining;
  };
  const std::vector<Row> rows{
      {"dcba", "", 0, 1, ""},     {"dcba", "xy", 0, 1, ""},        {"dcba", "xy", 1, 1, "a"},
      {"dcba", "xy", 2, 1, "ab"}, {"dcba", "vwxyz", 5, 1, "abcd"}, {"dcba", "xy", 2, 5, "a"},
      {"dcba", "xy", 2, 9, ""},
  };
  for (const Row& row : rows) {
    CAPTURE(row.draining);
    std::vector<AppVersion> versions{
        {"/blue", {"2020-02-02", row.target}, tasks(row.young), row.healthy},
        {"/green", {"2020-01-01", 99}, tasks(row.old), row.old.size()}};
    const RolloutPlan sharing = plan_rollout(versions);
    CHECK(sharing.leader == 1);
    CHECK(sharing.draining == tasks(row.draining));
  }
}

TEST_CASE("edge routes: of two remaining versions, the last one scaled is the newer") {
  const auto green = [](std::string scaled) {
    return AppVersion{"/green", {"2020-01-01", 3, true, std::move(scaled)}, tasks("ab"), 2};
  };
  const auto blue = [](bool stays) {
    return AppVersion{"/blue", {"2020-02-02", 3, stays, "2020-02-03"}, tasks("xy"), 2};
  };
  const auto resting = [](const AppVersion& one, const AppVersion& other) {
    const std::vector versions{one, other};
    const RolloutPlan sharing = plan_rollout(versions);
    return versions[sharing.leader].app + ' ' + sharing.draining.at(0).str();
  };
  CHECK(resting(green("2020-02-02"), blue(true)) == "/green a");
  CHECK(resting(green("2020-02-04"), blue(true)) == "/blue x");
  CHECK(resting(green(""), blue(true)) == "/green a");
  CHECK(resting(green("2020-02-04"), blue(false)) == "/green a");
}

}  // namespace
}  // namespace muster::edge
