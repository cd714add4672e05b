#include <map>
#include <optional>
#include <string>

#include <doctest/doctest.h>

#include "edge/core/routes.hpp"
#include "tests/support/seeds.hpp"
#include "tests/unit/edge/plain_rules.hpp"

namespace muster::edge {
namespace {

using namespace edge::testing;
using muster::testing::for_each_seed;

TEST_CASE("edge routes: 10,000 random sets of labels go where marathon-lb's rules send them") {
  for_each_seed(10'000, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Random random{seed};
    Routes routes;
    std::map<std::string, PlainApp> apps;
    std::map<std::string, Route> followed;  // built from the reported changes
    for (int step = 2 + random.below(3); step > 0; --step) {
      const std::string id = "/app" + std::to_string(random.below(5));
      if (random.chance(15)) {
        apps.erase(id);
        routes.erase(id);
      } else {
        PlainApp app = random_app(id, random);
        routes.set(app.read);
        apps.insert_or_assign(id, std::move(app));
      }
      const auto changes = routes.consume_changes();
      for (const std::string& key : changes.paths) {
        const auto now = routes.paths().find(key);
        followed.erase(key);
        if (now != routes.paths().end()) followed.insert(*now);
      }
    }
    CHECK((followed == routes.paths()));

    const auto rules = in_order(apps);
    for (int i = 0; i < 8; ++i) {
      const std::string host = random.host();
      const std::string path = random.path();
      const auto expected = first_match(rules, host, path);
      const Route* route = routes.find(random.chance(20) ? host + ":80" : host, path);
      std::optional<RouteMatch> match;
      if (route != nullptr) match = RouteMatch{route->to, route->to_https, route->guard};
      if (match != expected) FAIL_CHECK(host, path, " goes elsewhere");
    }
  });
}

}  // namespace
}  // namespace muster::edge
