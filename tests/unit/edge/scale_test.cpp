// The size of the routing tables, and the stability of server slots.

#include <string>

#include <doctest/doctest.h>

#include "edge/core/proxy.hpp"
#include "tests/unit/edge/cluster_samples.hpp"

namespace muster::edge {
namespace {

AppRules app_with_paths(const std::string& name, const std::string& host, std::size_t paths) {
  AppRules app;
  app.name = name;
  PortRules& rules = app.ports.emplace_back();
  rules.mode = Mode::http;
  rules.hosts = {host};
  for (std::size_t i = 0; i < paths; ++i)
    rules.paths.push_back({name + '/' + std::to_string(i) + '/', false});
  return app;
}

TEST_CASE("edge routes: 10,000 apps share one host") {
  Routes routes;
  for (int i = 0; i < 10'000; ++i) routes.set(app_with_paths("/a" + std::to_string(i), "a.org", 1));
  CHECK(routes.consume_changes().paths.size() == 10'000);
  CHECK(routes.find("a.org", "/a9999/0/x")->to.app == "/a9999");
}

TEST_CASE("edge routes: a wildcard's paths are not multiplied by the hosts below it") {
  Routes routes;
  AppRules wildcard = app_with_paths("/any", "*.a.org", 550);
  const auto add_hosts = [&](int count) {
    for (int i = 0; i < count; ++i) {
      const std::string name = "h" + std::to_string(i);
      routes.set(app_with_paths('/' + name, name + ".a.org", i == 0 ? 1 : 0));
    }
  };
  routes.set(wildcard);
  add_hosts(300);
  CHECK(routes.paths().size() == 850);
  CHECK(routes.find("h0.a.org", "/any/7/")->to.app == "/any");
  CHECK(routes.find("h1.a.org", "/any/7/")->to.app == "/h1");
  CHECK(routes.uninherited().empty());

  wildcard.ports[0].redirect_to_https = true;
  routes.set(wildcard);
  CHECK(routes.paths().size() == 850);
  CHECK(routes.uninherited().contains({"/any", 0}));
  for (int i = 2; i < 300; ++i) routes.erase("/h" + std::to_string(i));
  CHECK(routes.uninherited().empty());
  CHECK(routes.find("h1.a.org", "/any/7/")->to_https);
  CHECK(!routes.find("h1.a.org", "/other")->to_https);
}

TEST_CASE("edge slots: the configuration keeps the running order of servers") {
  using Addresses = std::vector<std::optional<Endpoint>>;
  const Endpoint a = edge::testing::at(1, 80);
  const Endpoint b = edge::testing::at(2, 80);
  const Endpoint c = edge::testing::at(3, 80);
  const Slots running{{c, false, true}, {b, true, false}, {}, {a, true, false}};
  CHECK((slot_addresses({a, b}, running, 5) == Addresses{{}, b, {}, a, {}}));
  CHECK((slot_addresses({a, b, c}, running, 4) == Addresses{c, b, {}, a}));
  CHECK((slot_addresses({a, b}, running, 3) == Addresses{b, a, {}}));
}

}  // namespace
}  // namespace muster::edge
