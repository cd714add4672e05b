// Makes one mistake in one of several valid apps, and compares the responses before and after it.

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "tests/support/seeds.hpp"
#include "tests/unit/edge/emulated_ingress.hpp"
#include "tests/unit/edge/plain_rules.hpp"

namespace muster::edge {
namespace {

using namespace edge::testing;

using Strings = std::vector<std::string>;

const Strings kHosts{"www.a.org", "www.a.org", "shop.a.org", "*.a.org", "b.org", "*"};
const Strings kPaths{"/", "/api", "/api/v2", "/docs"};
const Strings kAccessLabels{"AUTH", "BACKEND_NETWORK_ALLOWED_ACL"};
const std::vector<std::pair<std::string, std::string>> kInvalidValues{
    {"AUTH", "realm:joe:plain"},
    {"AUTH", ""},
    {"BACKEND_NETWORK_ALLOWED_ACL", "10.0.0.0/33"},
    {"BACKEND_HTTP_OPTIONS", "http-request deny"},
    {"BACKEND_PROTOCOL", "quic"},
    {"BACKEND_WEIGHT", "l0"},
    {"BALANCE", "fastest"},
    {"BIND_ADDR", "eth0"},
    {"BIND_OPTIONS", "fast"},
    {"CANARY_PERCENT", "200"},
    {"ENABLED", "ture"},
    {"HTTP_BACKEND_PROXYPASS_PATH", "api"},
    {"HTTP_BACKEND_REDIR", "start"},
    {"MODE", "https"},
    {"PORT", "99999"},
    {"SSL_CERT", "a b"},
    {"STICKY", "maybe"}};

template <class Item>
const Item& pick(const std::vector<Item>& items, Random& random) {
  return items[static_cast<std::size_t>(random.below(static_cast<int>(items.size())))];
}

/// Returns a full label name for EmulatedIngress.
std::string label_name(int index, const std::string& name) {
  return "/HAPROXY_" + std::to_string(index) + '_' + name;
}

struct TestApp {
  std::string id;
  std::uint16_t ports = 0;
  Labels labels = {};
  std::set<std::string> hosts = {};
};

/// No two ports have the same route, because a broken port yields such a route.
std::vector<TestApp> random_apps(Random& random) {
  std::vector<TestApp> apps;
  std::set<std::pair<std::string, std::string>> routes;
  for (int number = 0; number < 5; ++number) {
    TestApp& app = apps.emplace_back(TestApp{"/app" + std::to_string(number)});
    for (const int ports = 1 + random.below(2); app.ports < ports;) {
      const std::string& host = pick(kHosts, random);
      const std::string& path = pick(kPaths, random);
      if (!routes.emplace(host, path).second) continue;
      const int index = app.ports++;
      const auto add = [&](int percent, const std::string& name, const std::string& value) {
        if (random.chance(percent)) app.labels[label_name(index, name)] = value;
      };
      app.hosts.insert(host);
      add(100, "VHOST", host);
      add(path == "/" ? 20 : 100, "PATH", (random.chance(20) ? "-i " : "") + path);
      add(50, kAccessLabels[0], auth_of(random.chance(50) ? "ann" : "joe"));
      add(30, kAccessLabels[1], "10.0.0.0/8");
      add(30, "BACKEND_WEIGHT", std::to_string(random.below(5) - 1));
      add(15, "REDIRECT_TO_HTTPS", "true");
    }
  }
  return apps;
}

/// Deletes, doubles, replaces or swaps characters anywhere in the name, or changes its index.
std::string misspell(int index, const std::string& access_label, int ports, Random& random) {
  if (random.chance(15)) return "/HAPROXY_" + access_label;
  if (random.chance(25)) return label_name(ports + random.below(2), access_label);
  const std::string right = label_name(index, access_label);
  std::string name = right;
  while (name == right) {
    const auto at = 1 + static_cast<std::size_t>(random.below(static_cast<int>(name.size()) - 1));
    const int kind = random.below(4);
    if (kind == 0) name.erase(at, 1);
    if (kind == 1) name.insert(at, 1, name[at]);
    if (kind == 2) name[at] = 'Z';
    if (kind == 3 && at + 1 < name.size()) std::swap(name[at], name[at + 1]);
  }
  return name;
}

/// Returns the name of the wrong label.
std::string make_mistake(TestApp& app, Random& random) {
  const int index = random.below(app.ports);
  const std::string& access_label = pick(kAccessLabels, random);
  std::pair<std::string, std::string> label;
  if (app.labels.contains(label_name(index, access_label)) && random.chance(80)) {
    label = {misspell(index, access_label, app.ports, random),
             app.labels.extract(label_name(index, access_label)).mapped()};
  } else if (random.chance(25)) {
    label = {label_name(index, "BACKEND_SERVER_OPTIONS"), kRejectedTemplate};
  } else {
    const auto& [name, value] = pick(kInvalidValues, random);
    label = {label_name(index, name), value};
  }
  app.labels[label.first] = label.second;
  return label.first;
}

struct Outcome {
  std::string request;
  std::string response;
  bool may_fail = false;  // the request is for one of the broken app's hosts or ports
};

std::vector<Outcome> send_requests(EmulatedIngress& ingress, const std::vector<TestApp>& apps,
                                   const TestApp& broken, bool tls) {
  std::vector<Outcome> outcomes;
  for (const Client& client : {Client{"", "203.0.113.9", tls}, Client{"", "10.1.1.1", tls},
                               Client{"ann", "203.0.113.9", tls}, Client{"joe", "10.1.1.1", tls}}) {
    const std::string from = " from " + client.user + '@' + client.address;
    for (const std::string host : {"www.a.org", "shop.a.org", "new.a.org", "b.org"}) {
      const bool may_fail = std::ranges::any_of(
          matching_hosts(host), [&](const auto& name) { return broken.hosts.contains(name); });
      for (const std::string path : {"/", "/api/x", "/API/v2", "/api/v2/x", "/docs"}) {
        outcomes.push_back({host + path + from, ingress.get(host, path, client), may_fail});
      }
    }
    for (const TestApp& app : apps) {
      const bool may_fail = app.id == broken.id;
      outcomes.push_back({"ID " + app.id + from, ingress.get_by_app_id(app.id, client), may_fail});
      for (unsigned index = 0; index < app.ports; ++index) {
        outcomes.push_back({"service port of " + app.id + from,
                            ingress.get_by_service_port(app.id, index, client), may_fail});
      }
    }
  }
  return outcomes;
}

TEST_CASE("edge mistakes: one random mistake admits no request, and spares other hosts") {
  muster::testing::for_each_seed(100, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Random random{seed};
    const std::vector<TestApp> apps = random_apps(random);
    EmulatedIngress ingress;
    for (const TestApp& app : apps) ingress.put(ingress.make_task(app.id, app.labels, app.ports));
    ingress.reload();
    REQUIRE(ingress.apps.problems().empty());

    const TestApp& valid = pick(apps, random);
    const bool tls = random.chance(50);
    const std::vector<Outcome> before = send_requests(ingress, apps, valid, tls);
    TestApp broken = valid;
    const std::string label = make_mistake(broken, random);
    INFO(broken.id, " has ", label.substr(1), "=", broken.labels.at(label));
    const auto check = [&](const std::string& moment, bool is_repaired = false) {
      const std::vector<Outcome> after = send_requests(ingress, apps, valid, tls);
      for (std::size_t i = 0; i < after.size(); ++i) {
        const auto& [request, response, may_fail] = after[i];
        const bool reaches_app = response.contains('/');
        if (response == before[i].response || (may_fail && !reaches_app && !is_repaired)) continue;
        FAIL(moment, ", ", request, " gets ", response, " instead of ", before[i].response);
      }
    };

    // Marathon's new definition can arrive before the new task.
    Task task = ingress.make_task(valid.id, valid.labels, valid.ports);
    const Task new_task = ingress.make_task(broken.id, broken.labels, broken.ports);
    task.app = new_task.app;
    ingress.put(task);
    check("with the old task");
    ingress.put(new_task);
    check("with the new task");
    ingress.validate();
    check("after the validation");
    ingress.reload();
    check("after a reload");
    ingress.restart_daemon();
    check("after a restart of the daemon");
    ingress.put(ingress.make_task(valid.id, valid.labels, valid.ports));
    check("after the repair");
    ingress.reload();
    check("after the last reload", true);
  });
}

}  // namespace
}  // namespace muster::edge
