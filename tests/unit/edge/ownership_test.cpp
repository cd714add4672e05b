// Which app owns a route, and for how long.

#include <chrono>
#include <fstream>
#include <iterator>
#include <map>
#include <set>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "edge/core/lookup.hpp"
#include "edge/core/proxy.hpp"
#include "tests/support/seeds.hpp"
#include "tests/support/source_dir.hpp"
#include "tests/unit/edge/cluster_samples.hpp"
#include "tests/unit/edge/emulated_haproxy.hpp"
#include "tests/unit/edge/plain_rules.hpp"

namespace muster::edge {
namespace {

using namespace edge::testing;
using namespace std::chrono_literals;

const std::string kAuth = "realm:user:saHW9GdxihkGQ";

/// Adds the prefix HAPROXY_0_ to the names that have none.
Labels port_labels(const Labels& labels) {
  Labels out{{"HAPROXY_GROUP", "external"}};
  for (const auto& [name, value] : labels) {
    out.emplace(name.starts_with("HAPROXY_") ? name : "HAPROXY_0_" + name, value);
  }
  return out;
}

struct Site {
  explicit Site(ReservedDomains domains = {})
      : scope{{"external"}, false, false, std::move(domains), 5min}, apps{scope} {}

  Task launch(const std::string& app, const Labels& labels, bool by_marathon = false,
              TaskState state = TaskState::running) {
    Task task = task_of(app, ++number, port_labels(labels));
    task.state = state;
    if (by_marathon) task.app = Shared{marathon[app] = {app, {}, port_labels(labels)}};
    update(task);
    return task;
  }
  void update(const Task& task) {
    cluster.put(task);
    apps.apply(cluster.take());
  }
  void end(const Task& task) {
    cluster.erase(task);
    apps.apply(cluster.take());
    wait(0s);
  }
  void wait(std::chrono::seconds time, bool marathon_known = true) {
    const auto find = [this](const FrameworkId&, const std::string& id) {
      return ScheduledApp{marathon.contains(id) ? &marathon.at(id) : nullptr,
                          suspended.contains(id)};
    };
    apps.review_empty_apps(find, marathon_known, now += time);
  }
  void restart() {
    if (const auto empty = apps.consume_empty_apps()) file = empty_apps_text(*empty);
    apps = Apps{scope};
    apps.apply(cluster.all());
    apps.restore(read_empty_apps(file));
  }
  std::string owner(const std::string& host, const std::string& path = "/") const {
    const Route* const route = apps.routes().find(host, path);
    return route == nullptr ? "" : route->to.app;
  }

  Scope scope;
  Apps apps;
  Cluster cluster;
  std::map<std::string, MarathonApp> marathon;
  std::set<std::string> suspended;
  std::chrono::sys_seconds now{1'000'000s};
  std::string file;
  unsigned number = 0;
};

TEST_CASE("edge ownership: without Marathon, a route outlives the last task by the timeout") {
  Site site;
  site.launch("/web", {{"VHOST", "a.org"}});
  site.launch("/zoo", {{"VHOST", "a.org"}, {"PATH", "/api"}});
  site.end(site.launch("/api", {{"VHOST", "a.org"}, {"PATH", "/api"}, {"AUTH", kAuth}}));
  const PortRules rules = site.apps.ports().at({"/api", 0}).rules;
  site.wait(4min);
  site.restart();
  site.wait(59s);
  CHECK(site.owner("a.org", "/api") == "/api");
  CHECK((site.apps.ports().at({"/api", 0}).rules == rules));
  site.wait(1s);
  CHECK(site.owner("a.org", "/api") == "/zoo");
  site.restart();
  CHECK_FALSE(site.apps.ports().contains({"/api", 0}));
}

TEST_CASE("edge ownership: with Marathon, a route lasts until the app is deleted") {
  Site site;
  site.launch("/web", {{"VHOST", "a.org"}}, true);
  site.end(site.launch("/api", {{"VHOST", "a.org"}, {"PATH", "/api"}}, true));
  site.wait(24h);
  CHECK(site.owner("a.org", "/api") == "/api");
  site.marathon.at("/api").labels["HAPROXY_0_PATH"] = "/v2";
  site.wait(1s);
  CHECK(site.owner("a.org", "/api") == "/web");
  site.marathon.clear();
  site.restart();
  site.wait(24h, false);
  CHECK(site.owner("a.org", "/v2") == "/api");
  site.wait(0s);
  CHECK(site.owner("a.org", "/v2") == "/web");
}

TEST_CASE("edge ownership: a new or suspended app yields only to an app with the same route") {
  Site site;
  site.launch("/web", {{"VHOST", "a.org"}});
  site.launch("/old", {{"VHOST", "a.org"}, {"PATH", "/api"}});
  Task task =
      site.launch("/new", {{"VHOST", "a.org"}, {"PATH", "/api /v2"}}, true, TaskState::staging);
  CHECK(site.owner("a.org", "/api") == "/old");
  CHECK(site.owner("a.org", "/v2") == "/new");
  task.state = TaskState::running;
  site.update(task);
  task.health = Health::unhealthy;
  site.update(task);
  site.restart();
  CHECK(site.owner("a.org", "/api") == "/new");
  site.end(task);
  CHECK(site.owner("a.org", "/api") == "/new");
  site.suspended.insert("/new");
  site.wait(1s);
  CHECK(site.owner("a.org", "/api") == "/old");
  CHECK(site.owner("a.org", "/v2") == "/new");
}

TEST_CASE("edge ownership: a crash of the old version does not change a deployment's routes") {
  Site site;
  const auto version = [](const char* hosts, const char* started) {
    return Labels{{"VHOST", hosts},
                  {"HAPROXY_DEPLOYMENT_GROUP", "web"},
                  {"HAPROXY_DEPLOYMENT_STARTED_AT", started}};
  };
  const Task old = site.launch("/blue", version("old.org,a.org", "2025"), true);
  site.launch("/green", version("a.org", "2026"), true);
  site.end(old);
  CHECK(site.owner("old.org") == "/web");
  site.suspended.insert("/blue");
  site.wait(1s);
  CHECK(site.owner("old.org").empty());
  CHECK(site.owner("a.org") == "/web");
}

TEST_CASE("edge ownership: the number of apps without tasks is limited") {
  Site site;
  for (unsigned i = 0; i <= kMaxEmptyApps; ++i) {
    const Task task = site.launch("/app" + std::to_string(i), {});
    site.cluster.erase(task);
    site.apps.apply(site.cluster.take());
  }
  CHECK(site.apps.ports().size() == kMaxEmptyApps);
}

TEST_CASE("edge ownership: a truncated file restores no app with missing labels") {
  Site site;
  site.end(site.launch("/a", {{"AUTH", kAuth}, {"VHOST", "a.org, b.org"}, {"PATH", "/a%20b"}}));
  const std::string text = empty_apps_text(*site.apps.consume_empty_apps());
  REQUIRE(read_empty_apps(text).size() == 1);
  CHECK(empty_apps_text(read_empty_apps(text)) == text);
  for (std::size_t size = 0; size < text.size(); ++size) {
    CHECK(read_empty_apps(text.substr(0, size)).empty());
  }
}

TEST_CASE("edge ownership: the empty_apps file of release 0.4.0 restores routes and access rules") {
  std::ifstream file{std::string{muster::testing::source_dir()} +
                     "/tests/released/0.4.0/empty_apps"};
  Site site;
  site.file.assign(std::istreambuf_iterator<char>{file}, {});
  const std::vector<EmptyApp> apps = read_empty_apps(site.file);
  REQUIRE(apps.size() == 2);
  CHECK(labels_of(*apps[1].memory.source).at("HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL") ==
        "192.0.2.0/24 198.51.100.7");
  site.apps.restore(apps);
  CHECK(site.owner("www.example.org") == "/blog");
  CHECK(site.owner("shop.example.org", "/admin") == "/shop/admin");
}

TEST_CASE("edge ownership: other groups cannot take or alter the routes of a reserved domain") {
  const std::vector<Labels> attempts{
      {{"VHOST", "www.shop.org"}, {"BACKEND_WEIGHT", "9"}},
      {{"VHOST", "WWW.shop.org.:80"}, {"PATH", "/pay"}},
      {{"VHOST", "www.shop.org"}, {"CANARY_PERCENT", "50"}},
      {{"VHOST", "*.shop.org"}, {"AUTH", kAuth}},
      {{"VHOST", "*.org"}, {"AUTH", kAuth}, {"REDIRECT_TO_HTTPS", "true"}},
      {{"VHOST", "shop.org"}, {"SSL_PASSTHROUGH", "true"}},
      {{"PATH", "/"}},
      {{"PATH", "/.well-known/acme-challenge/"}},
      {{"VHOST", "other.net"}, {"HAPROXY_DEPLOYMENT_GROUP", "shop"}}};
  for (const Labels& labels : attempts) {
    INFO(labels.begin()->first, "=", labels.begin()->second, " ", labels.rbegin()->second);
    Site site{{{"shop.org", "/shop"}, {"blog.shop.org", "/blog"}}};
    const Task shop = site.launch("/shop/web", {{"VHOST", "www.shop.org,shop.org"},
                                                {"HAPROXY_DEPLOYMENT_GROUP", "shop"},
                                                {"HAPROXY_DEPLOYMENT_STARTED_AT", "2026"}});
    site.launch("/blog", {{"VHOST", "blog.shop.org"}});
    site.launch("/shop/blog", {{"VHOST", "blog.shop.org"}, {"BACKEND_WEIGHT", "9"}});
    site.launch("/shopper", labels);
    for (const char* host : {"www.shop.org", "shop.org"}) {
      for (const char* path : {"/", "/pay", "/.well-known/acme-challenge/x"}) {
        const Route* const route = site.apps.routes().find(host, path);
        REQUIRE(route != nullptr);
        CHECK_FALSE((route->guard || route->canary || route->to_https));
        CHECK(site.apps.ports().at(route->to).serving == std::set{shop.ports[0].endpoints[0]});
      }
    }
    CHECK(site.owner("blog.shop.org") == "/blog");
    CHECK(site.owner("unused.shop.org").empty());
    CHECK(site.owner("deep.unused.shop.org").empty());
    CHECK(site.apps.problems().contains("/shop/blog"));
  }
}

TEST_CASE("edge ownership: a label that affects another app is reported with both names") {
  Site site;
  site.launch("/web", {{"VHOST", "www.a.org"}});
  site.launch("/tls", {{"VHOST", "*.a.org"}, {"SSL_PASSTHROUGH", "true"}});
  CHECK_FALSE(site.apps.routes().find("www.a.org", "/")->to_https);
  CHECK(site.apps.routes().find("other.a.org", "/")->to_https);
  CHECK(site.apps.routes().overrides().empty());
  site.launch("/wild", {{"VHOST", "*.a.org"}, {"PATH", "/x"}, {"REDIRECT_TO_HTTPS", "true"}});
  site.launch("/zoo", {{"VHOST", "www.a.org"}, {"AUTH", kAuth}});
  CHECK(site.apps.routes().overrides() ==
        std::set<Override>{{{"/web", 0}, {"/wild", 0}, "REDIRECT_TO_HTTPS"},
                           {{"/web", 0}, {"/zoo", 0}, "AUTH"}});
}

TEST_CASE("edge ownership: only the main sticky app of a host keeps marathon-lb's cookie") {
  Site site;
  const auto suffix = [&site](const char* app) {
    return site.apps.ports().at({app, 0}).rules.dedicated.cookie_suffix;
  };
  site.launch("/cart", {{"VHOST", "a.org"}, {"PATH", "/cart"}, {"STICKY", "true"}});
  site.launch("/other", {{"VHOST", "b.org"}, {"STICKY", "true"}});
  site.launch("/any", {{"PATH", "/"}, {"STICKY", "true"}});
  CHECK(suffix("/cart").empty());
  CHECK_FALSE(suffix("/any").empty());
  const Task shop = site.launch("/shop", {{"VHOST", "a.org"}, {"STICKY", "true"}});
  site.launch("/beta", {{"VHOST", "a.org"}, {"STICKY", "true"}, {"CANARY_PERCENT", "5"}});
  CHECK(suffix("/shop").empty());
  CHECK(suffix("/other").empty());
  CHECK(std::set{suffix("/shop"), suffix("/cart"), suffix("/beta")}.size() == 3);
}

/// A site with random apps, operator rules and an emulated HAProxy.
struct RandomSite {
  explicit RandomSite(std::uint64_t seed) : random{seed} {
    settings.directory = "/edge";
    settings.crt_list = "/certs/list";
    settings.app_ids = 9091;
    settings.addresses = {IpAddress{IpAddress::V4{}}};
    settings.ports = {10000, 10100};
    settings.certificate_files = {"a.pem"};
    settings.additions.tcp = kDeny;
    settings.additions.http = kDeny;
    proxy = Proxy{settings};
    for (int i = 0; i < 6; ++i) add_app("/app" + std::to_string(i), 10000 + i);
    std::ranges::sort(rules, {}, [](const PlainRule& r) { return std::pair{-r.weight, r.app}; });
    reconcile();
    haproxy.start(files);
    proxy.adopt_haproxy_state(haproxy.found());
    reconcile();
  }

  void add_app(const std::string& id, int service_port) {
    static const std::vector<std::pair<std::string, std::string>> extras{
        {"AUTH", kAuth},       {"STICKY", "true"},    {"BIND_ADDR", "10.0.0.1"},
        {"SSL_CERT", "a.pem"}, {"BALANCE", "source"}, {"BIND_OPTIONS", "accept-proxy"}};
    PlainRule rule{1 + random.below(2), id, service_port, 0, {random.host()}, {}};
    Labels own{{"VHOST", rule.hosts[0]},
               {"PORT", std::to_string(service_port)},
               {"BACKEND_WEIGHT", std::to_string(rule.weight)}};
    if (random.chance(60)) own["PATH"] = rule.paths.emplace_back(random.path());
    for (const auto& extra : extras) {
      if (random.chance(20)) own.insert(extra);
    }
    if (random.chance(20)) own = {{"SSL_PASSTHROUGH", "true"}, {"VHOST", id.substr(1) + ".tls"}};
    if (!own.contains("SSL_PASSTHROUGH")) rules.push_back(std::move(rule));
    site.launch(id, labels[id] = own);
  }

  void reconcile() {
    haproxy.execute(proxy.reconcile(site.apps, false));
    for (auto& [name, text] : proxy.collect_file_updates(site.apps).texts) files[name] = text;
  }

  void change_instances() {
    const std::string id = "/app" + std::to_string(random.below(6));
    std::vector<Task> tasks;
    for (const auto& [key, task] : site.cluster.tasks()) {
      if (task->name == id.substr(1)) tasks.push_back(*task);
    }
    if (tasks.empty() || (tasks.size() < 3 && random.chance(25))) {
      site.launch(id, labels.at(id));
    } else if (random.chance(50)) {
      site.end(tasks[0]);
    } else {
      tasks[0].health = random.chance(50) ? Health::unhealthy : Health::healthy;
      site.update(tasks[0]);
    }
    if (random.chance(10)) {
      site.restart();
      proxy = Proxy{settings};
    }
    for (auto& [backend, slots] : haproxy.state().backends) {
      for (Slot& slot : slots) slot = slot.enabled ? slot : Slot{};  // the connections have ended
    }
    proxy.adopt_haproxy_state(haproxy.found());
    reconcile();
  }

  std::set<Endpoint> healthy_instances(const std::string& app) const {
    std::set<Endpoint> out;
    for (const auto& [key, task] : site.cluster.tasks()) {
      if (task->name == app.substr(1) && task->health != Health::unhealthy) {
        out.insert(task->ports[0].endpoints[0]);
      }
    }
    return out;
  }

  static constexpr const char* kDeny = "  tcp-request connection reject if { src 192.0.2.1 }\n";
  Random random;
  Site site;
  MainSettings settings;
  Proxy proxy{{}};
  EmulatedHaproxy haproxy;
  std::map<std::string, std::string> files;
  std::map<std::string, Labels> labels;
  std::vector<PlainRule> rules;
};

void check_frontends(const std::string& text) {
  for (std::size_t at = 0; (at = text.find("\nfrontend ", at)) != std::string::npos; ++at) {
    const std::string section = text.substr(
        at, std::min(text.find("\nfrontend ", at + 1), text.find("\nbackend ", at)) - at);
    if (section.find("bind unix@") != std::string::npos) continue;  // behind the TLS frontend
    CHECK_MESSAGE(section.find(RandomSite::kDeny) != std::string::npos, section);
  }
}

TEST_CASE("edge ownership: with random apps, instance changes move no route and cause no reload") {
  muster::testing::for_each_seed(25, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    RandomSite one{seed};
    for (const auto& [name, text] : one.files) check_frontends(text);
    const auto maps = one.haproxy.state().maps;
    for (int step = 0; step < 40; ++step) {
      one.change_instances();
      REQUIRE(one.proxy.reload_reason(one.haproxy.mark()).empty());
      REQUIRE((one.haproxy.state().maps == maps));
      const std::string host = one.random.host();
      const std::string path = one.random.path();
      const auto expected = first_match(one.rules, host, path);
      REQUIRE(one.site.owner(host, path) == (expected ? expected->to.app : ""));
      if (!expected) continue;
      CHECK(one.haproxy.serving(one.proxy.placement_of(expected->to).backend) ==
            one.healthy_instances(expected->to.app));
    }
  });
}

}  // namespace
}  // namespace muster::edge
