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
    apps.apply(cluster.take(), lookup());
  }
  void end(const Task& task) {
    cluster.erase(task);
    apps.apply(cluster.take());
    wait(0s);
  }
  Apps::AppLookup lookup() const {
    return [this](const FrameworkId&, const std::string& id) {
      return ScheduledApp{marathon.contains(id) ? &marathon.at(id) : nullptr,
                          suspended.contains(id), has_app_list};
    };
  }
  void wait(std::chrono::seconds time, bool marathon_known = true) {
    apps.review_empty_apps(lookup(), marathon_known, now += time);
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
  bool has_app_list = false;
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

TEST_CASE("edge ownership: of two apps with the same route, one with a usable instance serves") {
  for (const char* other : {"/a", "/z"}) {
    CAPTURE(other);
    Site site;
    site.launch("/web", {{"VHOST", "a.org"}, {"BACKEND_WEIGHT", "3"}, {"PORT", "10001"}});
    Task twin = site.launch(other, {{"VHOST", "a.org"}, {"PATH", "/api"}, {"PORT", "10000"}});
    const Labels labels{
        {"VHOST", "a.org"}, {"PATH", "/api /v2"}, {"BACKEND_WEIGHT", "5"}, {"PORT", "10000"}};
    Task task = site.launch("/main", labels, true, TaskState::staging);
    const auto check_yields = [&] {
      CHECK(site.owner("a.org", "/api") == other);
      CHECK(site.owner("a.org", "/v2") == "/main");
      CHECK(site.apps.routes().ports().at({port(10000), {}}).app == other);
    };
    check_yields();
    task.state = TaskState::running;
    site.update(task);
    CHECK(site.owner("a.org", "/api") == "/main");
    task.host_down = true;
    site.update(task);
    check_yields();
    twin.health = Health::unhealthy;
    site.update(twin);
    CHECK(site.owner("a.org", "/api") == "/main");  // a last resort is better than none
    twin.health = Health::healthy;
    site.update(twin);
    task.state = TaskState::killing;
    site.update(task);
    check_yields();
    site.end(task);
    site.restart();
    check_yields();
    site.launch("/main", labels, true, TaskState::staging);
    check_yields();
  }
}

TEST_CASE("edge ownership: a route never moves to weaker access rules") {
  const std::string acl = "BACKEND_NETWORK_ALLOWED_ACL";
  struct Row {
    Labels stopping, healthy;
    bool moves;
  };
  for (Row row : std::vector<Row>{{{}, {{acl, "10.0.0.0/8"}}, true},
                                  {{{acl, "10.0.0.0/8"}}, {{acl, "10.1.0.0/16 10.2.0.1"}}, true},
                                  {{{"AUTH", kAuth}}, {{"AUTH", kAuth}}, true},
                                  {{{acl, "10.0.0.0/16"}}, {{acl, "10.0.0.0/8"}}, false},
                                  {{{acl, "10.0.0.0/8"}}, {{"AUTH", kAuth}}, false},
                                  {{{"AUTH", kAuth}}, {{"AUTH", "realm:eve:saHW9GdxihkGQ"}}, false},
                                  {{{"AUTH", kAuth}}, {}, false},
                                  {{{"HTTP_FRONTEND_ACL", ""}}, {}, false}}) {
    Site site;
    for (Labels* labels : {&row.stopping, &row.healthy}) {
      labels->insert({{"VHOST", "a.org"}, {"PORT", "10000"}});
    }
    site.launch("/a", row.stopping, false, TaskState::killing);
    site.launch("/b", row.healthy);
    INFO(row.stopping.begin()->second, " ", row.healthy.begin()->second);
    CHECK(site.owner("a.org") == (row.moves ? "/b" : "/a"));
    CHECK(site.apps.routes().ports().at({port(10000), {}}).app == site.owner("a.org"));
  }
}

TEST_CASE("edge ownership: a route moves before its last server is disabled") {
  Site site;
  Task old = site.launch("/a", {{"VHOST", "a.org"}});
  site.launch("/b", {{"VHOST", "a.org"}});
  MainSettings settings;
  settings.directory = "/edge";
  Proxy proxy{settings};
  proxy.reconcile(site.apps, false);
  EmulatedHaproxy haproxy;
  haproxy.start(proxy.collect_file_updates(site.apps).texts);
  proxy.adopt_haproxy_state(haproxy.found());
  haproxy.execute(proxy.reconcile(site.apps, false));
  CHECK(proxy.consume_reassigned_backends().empty());
  old.health = Health::unhealthy;
  site.update(old);
  for (const std::string& command : proxy.reconcile(site.apps, false)) {
    haproxy.execute({command});
    CHECK_FALSE(haproxy.serving(haproxy.state().maps.at("hosts.map").at("a.org")).empty());
  }
  CHECK(haproxy.serving(proxy.placement_of({"/a", 0}).backend).empty());
}

TEST_CASE("edge ownership: Marathon's list decides about apps that this node has not seen in it") {
  Site site;
  site.launch("/web", {{"VHOST", "a.org"}}, true);
  site.end(site.launch("/api", {{"VHOST", "a.org"}, {"PATH", "/api"}}));  // from the saved state
  CHECK(site.owner("a.org", "/api") == "/api");
  site.has_app_list = true;
  site.wait(0s);
  CHECK(site.owner("a.org", "/api") == "/web");

  site.marathon["/admin"] = {
      "/admin", {port(10000)}, port_labels({{"VHOST", "a.org"}, {"PATH", "/admin"}})};
  site.suspended.insert("/admin");
  site.apps.add_suspended_app(FrameworkId{"marathon-1"}, site.marathon.at("/admin"));
  site.wait(24h);
  CHECK(site.owner("a.org", "/admin") == "/admin");
  CHECK(site.apps.ports().at({"/admin", 0}).omission == Omission::suspended);
}

TEST_CASE("edge ownership: an unreachable instance is out of service while another works") {
  Site site;
  site.launch("/web", {{"VHOST", "a.org"}});
  site.launch("/web", {{"VHOST", "a.org"}});
  const auto serving = [&site] { return site.apps.ports().at({"/web", 0}).serving; };
  const auto timeout = ConnectFailure::timeout;
  site.apps.set_connect_failures({{at(1, 31000), timeout}, {at(9, 31000), timeout}});
  CHECK(serving() == std::set{at(2, 31000)});
  CHECK(site.apps.unreachable_endpoints() == std::set{at(1, 31000)});
  site.apps.set_connect_failures({{at(1, 31000), timeout}, {at(2, 31000), timeout}});
  CHECK(serving().size() == 2);
  site.apps.set_connect_failures({{at(2, 31000), timeout}});
  CHECK(serving() == std::set{at(1, 31000)});
}

TEST_CASE("edge ownership: a version that Marathon removes takes no requests back") {
  Site site;
  const auto version = [](const char* started) {
    return Labels{{"VHOST", "a.org"},
                  {"HAPROXY_DEPLOYMENT_GROUP", "web"},
                  {"HAPROXY_DEPLOYMENT_NEW_INSTANCES", "1"},
                  {"HAPROXY_DEPLOYMENT_TARGET_INSTANCES", "1"},
                  {"HAPROXY_DEPLOYMENT_STARTED_AT", started},
                  {"HAPROXY_DEPLOYMENT_SCALED_AT", started}};
  };
  Task old = site.launch("/blue", version("2026-01-01T12:00:00+02:00"), true);
  site.launch("/green", version("2026-01-01T10:30:00.5Z"), true);
  CHECK(site.apps.ports().at({"/web", 0}).serving == std::set{at(2, 31000)});
  site.marathon.at("/blue").labels["HAPROXY_DEPLOYMENT_SCALED_AT"] = "2026-01-02T00:00:00Z";
  site.suspended.insert("/blue");
  old.app = Shared{site.marathon.at("/blue")};
  site.update(old);
  CHECK(site.apps.ports().at({"/web", 0}).serving == std::set{at(2, 31000)});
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
  CHECK(labels_of(*apps[1].source).at("HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL") ==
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

TEST_CASE("edge ownership: a canary and its main app use a last resort only if neither is usable") {
  Site site;
  Task main = site.launch("/web", {{"VHOST", "a.org"}});
  Task canary = site.launch("/beta", {{"VHOST", "a.org"}, {"CANARY_PERCENT", "30"}});
  const auto percent = [&site] { return site.apps.routes().find("a.org", "/")->canary->percent; };
  const auto set_state = [&site](Task& task, TaskState state) {
    task.state = state;
    site.update(task);
  };
  CHECK(percent() == 30);
  set_state(canary, TaskState::killing);
  CHECK(percent() == 0);
  set_state(main, TaskState::killing);
  CHECK(percent() == 30);
  set_state(canary, TaskState::running);
  CHECK(percent() == 100);
  set_state(main, TaskState::running);
  CHECK(percent() == 30);
  site.apps.set_connect_failures({{canary.ports[0].endpoints[0], ConnectFailure::timeout}});
  CHECK(percent() == 0);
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
    if (section.contains("bind unix@")) continue;  // behind the TLS frontend
    CHECK_MESSAGE(section.contains(RandomSite::kDeny), section);
  }
}

TEST_CASE("edge ownership: with random apps, instance changes cause no reload and no fallthrough") {
  muster::testing::for_each_seed(25, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    RandomSite one{seed};
    for (const auto& [name, text] : one.files) check_frontends(text);
    for (int step = 0; step < 40; ++step) {
      one.change_instances();
      REQUIRE(one.proxy.reload_reason(one.haproxy.mark()).empty());
      const std::string host = one.random.host();
      const std::string path = one.random.path();
      const auto expected = first_match(one.rules, host, path);
      const std::string owner = one.site.owner(host, path);
      REQUIRE(owner.empty() == !expected);
      if (!expected) continue;
      const std::string& first = expected->to.app;
      if (owner != first) {
        const auto paths = [&one](const std::string& app) {
          return one.labels.at(app).contains("PATH") ? one.labels.at(app).at("PATH") : "/";
        };
        CHECK(one.healthy_instances(first).empty());
        CHECK(one.labels.at(owner).at("VHOST") == one.labels.at(first).at("VHOST"));
        CHECK(paths(owner) == paths(first));
      }
      CHECK(one.haproxy.serving(one.proxy.placement_of({owner, 0}).backend) ==
            one.healthy_instances(owner));
    }
  });
}

}  // namespace
}  // namespace muster::edge
