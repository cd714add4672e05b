// Drives an emulated HAProxy through cluster changes, HAProxy failures and daemon restarts.

#include "edge/core/proxy.hpp"

#include <algorithm>
#include <random>

#include <doctest/doctest.h>

#include "edge/core/listeners.hpp"
#include "edge/core/lookup.hpp"
#include "tests/support/seeds.hpp"
#include "tests/unit/edge/cluster_samples.hpp"
#include "tests/unit/edge/emulated_haproxy.hpp"

using namespace muster;
using namespace muster::edge;
using namespace muster::edge::testing;

namespace {

MainSettings settings() {
  MainSettings out;
  out.directory = "/edge";
  out.stats_socket = "/run/stats.sock";
  out.addresses = {IpAddress{IpAddress::V4{}}};
  out.ports = {10000, 10100};
  return out;
}

Labels labels_of(const std::string& host) {
  return {{"HAPROXY_GROUP", "external"}, {"HAPROXY_0_VHOST", host}};
}

/// A Proxy and its emulated HAProxy.
struct Node {
  Apps apps{{{"external"}}};
  Proxy proxy{settings()};
  EmulatedHaproxy haproxy;
  std::map<std::string, std::string> files;
  std::size_t last_made = 0;  // number of generated files, including unchanged ones
  std::size_t last_written = 0;

  std::vector<std::string> reconcile(const ClusterDelta& delta) {
    apps.apply(delta);
    auto commands = proxy.reconcile(apps, false);
    haproxy.execute(commands);
    write();
    return commands;
  }
  void write() {
    const FileUpdates fresh = proxy.collect_file_updates(apps);
    last_made = fresh.texts.size();
    last_written = 0;
    if (fresh.all) {
      std::erase_if(files, [&](const auto& file) { return !fresh.texts.contains(file.first); });
    }
    for (const auto& [name, text] : fresh.texts) {
      if (files[name] != text) ++last_written;
      files[name] = text;
    }
  }
  void reload() {
    haproxy.start(files);
    read_haproxy_state();
  }
  std::vector<std::string> read_haproxy_state() {
    proxy.adopt_haproxy_state(haproxy.found());
    return reconcile({});
  }
  void rest_slots() {
    std::vector<StatsRow> idle;
    for (auto& [backend, slots] : haproxy.state().backends) {
      for (std::size_t i = 0; i < slots.size(); ++i) {
        slots[i].busy = false;
        idle.emplace_back();
        idle.back().backend = backend;
        idle.back().server = slot_name(i);
      }
    }
    proxy.release_idle_slots(idle);
  }
  std::string backend_of(const std::string& host, const std::string& path = "/") const {
    const Route* route = apps.routes().find(host, path);
    return route == nullptr ? std::string{} : proxy.placement_of(route->to).backend;
  }
};

/// Creates the given number of apps, with two instances each.
Node started(Cluster& cluster, unsigned apps) {
  Node node;
  for (unsigned i = 0; i < apps; ++i) {
    const std::string name = "app" + std::to_string(i);
    for (const unsigned j : {1U, 2U}) {
      cluster.put(task_of('/' + name, i * 10 + j, labels_of(name + ".example.org")));
    }
  }
  node.reconcile(cluster.take());
  node.reload();
  return node;
}

TEST_CASE("edge: a port that loses its backend no longer waits for slots") {
  Cluster cluster;
  Node node = started(cluster, 1);
  Labels labels = labels_of("app0.example.org");
  for (unsigned i = 3; i <= 40; ++i) cluster.put(task_of("/app0", i, labels));
  node.reconcile(cluster.take());
  const AppPort port = node.apps.ports().begin()->first;
  REQUIRE(node.proxy.placement_of(port).missing > 0);

  labels = {{"HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL", "10.0.0.0/8"},
            {"HAPROXY_0_VHOST", "app0.example.org"},
            {"HAPROXY_GROUP", "external"}};
  for (unsigned i = 41; i <= 90; ++i) cluster.put(task_of("/app0", i, labels));
  node.reconcile(cluster.take());
  REQUIRE(node.proxy.placement_of(port).backend.empty());
  CHECK(node.proxy.backends_waiting_for_slots().empty());
  node.reload();
  CHECK(!node.proxy.placement_of(port).backend.empty());
}

TEST_CASE("edge: the main file changes only while one port adds large headers") {
  Cluster cluster;
  Node node = started(cluster, 1);
  const std::string original = node.files.at("haproxy.cfg");
  const auto add_app = [&](const std::string& name, std::size_t header_size) {
    Labels labels = labels_of(name + ".example.org");
    labels["HAPROXY_0_BACKEND_HTTP_OPTIONS"] = "rspadd X-A:" + std::string(header_size, 'a');
    Task task = task_of('/' + name, static_cast<unsigned>(header_size), labels);
    cluster.put(task);
    node.reconcile(cluster.take());
    node.reload();
    return task;
  };
  add_app("small", 600);
  add_app("medium", 700);
  CHECK(node.files.at("haproxy.cfg") == original);
  const Task large = add_app("large", 1100);
  CHECK(node.files.at("haproxy.cfg").contains("tune.maxrewrite"));
  cluster.erase(large);
  node.reconcile(cluster.take());
  CHECK(node.files.at("haproxy.cfg") == original);
}

TEST_CASE("edge: reconciling in steps on a copy gives the same commands and files") {
  Cluster cluster;
  Node node = started(cluster, 5);
  CHECK(!node.proxy.needs_full_pass());
  Cluster same_cluster;
  Node stepped = started(same_cluster, 5);
  for (unsigned i = 10; i < 15; ++i) {
    const std::string name = "new" + std::to_string(i);
    cluster.put(task_of('/' + name, i * 10, labels_of(name + ".example.org")));
  }
  const ClusterDelta delta = cluster.take();
  const std::vector<std::string> expected = node.reconcile(delta);

  stepped.apps.apply(delta);
  CHECK(stepped.apps.routes().rebuild_hosts(3));
  CHECK(!stepped.apps.routes().rebuild_hosts(3));
  stepped.proxy.queue_changes(stepped.apps, false);
  CHECK(stepped.proxy.update_demands(stepped.apps, 3));
  CHECK(!stepped.proxy.update_demands(stepped.apps, 3));
  CHECK(stepped.proxy.needs_full_pass());
  Proxy copy = stepped.proxy;
  CHECK(copy.apply_changes(stepped.apps) == expected);
  const FileUpdates files = copy.render_files(stepped.apps);
  CHECK(files.texts == node.files);
  CHECK(copy.has_unwritten_changes());
  copy.mark_written(files);
  CHECK(!copy.has_unwritten_changes());
  CHECK(copy.config_digest() == node.proxy.config_digest());
}

TEST_CASE("edge: muster's unit can try the configuration, which has no regular expression") {
  MainSettings settings;
  settings.directory = "/edge";
  settings.acme_thumbprint = "thumb";
  const std::string text = main_config_text(settings, {}, {});
  CHECK(text.contains("].thumb"));
  for (const char* const word : {" reg", "regsub", "_reg", "replace-"}) {
    CHECK_MESSAGE(!text.contains(word), word);
  }
}

TEST_CASE("edge: HAProxy knows all maps, whatever it listens to") {
  MainSettings settings;
  settings.directory = "/edge";
  settings.http = settings.https = 0;
  for (const std::string_view map : all_maps()) {
    CHECK_MESSAGE(main_config_text(settings, {}, {}).contains('/' + std::string{map} + ')'), map);
  }
}

}  // namespace

TEST_CASE("edge proxy: HAProxy starts in the desired state") {
  Cluster cluster;
  Node node = started(cluster, 3);
  CHECK(node.read_haproxy_state().empty());
  CHECK(node.proxy.reload_reason(node.haproxy.mark()).empty());
  CHECK(node.haproxy.serving(node.backend_of("app1.example.org")) ==
        std::set{at(11, 31000), at(12, 31000)});
}

TEST_CASE("edge proxy: an HAProxy in the known state causes no new layout or file") {
  Cluster cluster;
  Node node = started(cluster, 3);
  cluster.erase(task_of("/app1", 11, {}));
  node.reconcile(cluster.take());
  CHECK(node.proxy.backends_short_of_slots().empty());  // there are others
  node.rest_slots();
  node.reconcile({});
  node.read_haproxy_state();
  CHECK(node.last_made == 0);
  node.haproxy.state().backends.begin()->second.front().enabled ^= true;
  CHECK(!node.read_haproxy_state().empty());
}

TEST_CASE("edge proxy: connections are queried when slots run out or the app is removed") {
  Cluster cluster;
  Node node = started(cluster, 2);
  const std::string first = node.backend_of("app0.example.org");
  const std::string second = node.backend_of("app1.example.org");
  for (const unsigned j : {11U, 12U}) cluster.erase(task_of("/app1", j, {}));
  node.reconcile(cluster.take());
  CHECK(node.proxy.backends_short_of_slots() == std::vector{second});
  for (unsigned i = 0; i < kSpareSlots - 2; ++i) {
    cluster.put(task_of("/app0", 50 + i, labels_of("app0.example.org")));
    cluster.erase(task_of("/app0", i == 0 ? 1 : 49 + i, {}));
    node.reconcile(cluster.take());
  }
  CHECK(node.proxy.backends_short_of_slots() == std::vector{first, second});
  node.rest_slots();
  CHECK(node.proxy.backends_short_of_slots().empty());
}

TEST_CASE(
    "edge proxy: an older release's configuration receives no commands for maps that it does not "
    "have") {
  Cluster cluster;
  Node node = started(cluster, 1);
  for (const std::string_view map : {kHostsMap, kTlsHostsMap, kAppsMap}) {
    REQUIRE(node.haproxy.state().maps.erase(std::string{map}) == 1);
  }
  node.read_haproxy_state();
  cluster.put(task_of("/new", 70, labels_of("new.example.org")));
  node.reconcile(cluster.take());  // the emulated HAProxy fails a command for such a map
  CHECK(node.haproxy.serving(node.backend_of("new.example.org")) == std::set{at(70, 31000)});
  node.reload();
  CHECK(node.haproxy.state().maps.at(std::string{kHostsMap}).contains("new.example.org"));
}

TEST_CASE("edge proxy: an app is found by its id, and a host that has one app by itself") {
  Cluster cluster;
  Node node = started(cluster, 1);
  Labels labels = labels_of("www.example.org");
  labels["HAPROXY_0_REDIRECT_TO_HTTPS"] = "true";
  cluster.put(task_of("/Shop/web", 20, labels));
  labels = labels_of("api.example.org");
  labels["HAPROXY_0_PATH"] = "/v1";
  cluster.put(task_of("/api", 30, labels));
  cluster.put(task_of("/tcp", 40, {{"HAPROXY_GROUP", "external"}}));
  Task two = task_of("/two", 50,
                     {{"HAPROXY_GROUP", "external"},
                      {"HAPROXY_0_MODE", "http"},
                      {"HAPROXY_0_PORT", "10007"},
                      {"HAPROXY_1_MODE", "http"},
                      {"HAPROXY_1_PORT", "10003"}});
  two.ports.push_back(two.ports.front());
  two.ports.back().number = port(31001);
  two.ports.back().endpoints = {at(50, 31001)};
  cluster.put(two);
  node.reconcile(cluster.take());
  const auto& maps = node.haproxy.state().maps;
  const std::string plain = node.backend_of("app0.example.org");
  const std::string secure = node.backend_of("www.example.org");
  const std::string api = node.backend_of("api.example.org", "/v1");
  CHECK(maps.at(std::string{kHostsMap}) == Map{{"app0.example.org", plain}});
  CHECK(maps.at(std::string{kTlsHostsMap}) == Map{{"www.example.org", secure}});
  CHECK(maps.at(std::string{kAppsMap}) ==
        Map{{"/api", api},
            {"/app0", plain},
            {"/shop/web", secure},
            {"/two", node.proxy.placement_of({"/two", 1}).backend}});
}

namespace {

/// Launches a task whose port labels are `own` without their prefix. Marathon assigns the service
/// port 10000 + `number`.
void launch(Cluster& cluster, const std::string& app, unsigned number, const Labels& own) {
  Labels labels{{"HAPROXY_GROUP", "external"}};
  for (const auto& [name, value] : own) labels["HAPROXY_0_" + name] = value;
  Task task = task_of(app, number, labels);
  task.app = Shared{MarathonApp{app, {port(static_cast<std::uint16_t>(10000 + number))}, labels}};
  cluster.put(task);
}

/// Returns the apps whose service port the running HAProxy closes to outside clients.
std::string internal_apps(Node& node) {
  std::set<std::string> apps;
  for (const auto& [backend, value] : node.haproxy.state().maps.at(std::string{kInternalMap})) {
    apps.insert(node.proxy.owners().at(backend).app);
  }
  return join(apps, " ");
}

}  // namespace

TEST_CASE("edge proxy: a service port that bypasses a path is internal unless a label opens it") {
  const std::pair<Labels, bool> cases[] = {
      {{}, true},
      {{{"PORT", ""}}, true},
      {{{"AUTH", "realm:user:saHW9GdxihkGQ"}}, true},
      {{{"BIND_OPTIONS", "accept-proxy"}}, true},
      {{{"FRONTEND_HEAD", "bind {bindAddr}:{servicePort}"}}, true},
      {{{"FRONTEND_HEAD", "bind *:8000"}}, false},
      {{{"PORT", "10001"}}, false},
      {{{"MODE", "tcp"}}, false},  // PATH has no effect
      {{{"BIND_ADDR", "*"}}, false},
      {{{"BIND_ADDR", "10.0.0.1"}}, false},
      {{{"SSL_CERT", "a.pem"}}, false},
  };
  for (auto [labels, is_internal] : cases) {
    CAPTURE(labels.empty() ? std::string{} : labels.begin()->first + '=' + labels.begin()->second);
    Cluster cluster;
    Node node = started(cluster, 0);
    labels["PATH"] = "/api";
    launch(cluster, "/api", 1, labels);
    node.reconcile(cluster.take());
    node.reload();
    CHECK(internal_apps(node) == (is_internal ? "/api" : ""));
  }
}

TEST_CASE("edge proxy: a label makes a service port internal or opens it without a reload") {
  Cluster cluster;
  Node node = started(cluster, 0);
  const auto relabel = [&](const Labels& labels) {
    launch(cluster, "/api", 1, labels);
    node.reconcile(cluster.take());
    CHECK(node.proxy.reload_reason(node.haproxy.mark()).empty());
    return internal_apps(node);
  };
  CHECK(relabel({{"VHOST", "a.org"}}).empty());
  CHECK(relabel({{"VHOST", "a.org"}, {"PATH", "/api"}}) == "/api");
  CHECK(relabel({{"VHOST", "a.org"}, {"PATH", "/api"}, {"PORT", "10001"}}).empty());
}

TEST_CASE("edge proxy: another app's password makes an app, its canary and its standby internal") {
  Cluster cluster;
  Node node = started(cluster, 0);
  launch(cluster, "/wiki", 1, {{"VHOST", "wiki.a.org"}});
  launch(cluster, "/canary", 2, {{"VHOST", "wiki.a.org"}, {"CANARY_PERCENT", "5"}});
  launch(cluster, "/standby", 3, {{"VHOST", "wiki.a.org"}, {"BACKEND_WEIGHT", "-1"}});
  launch(cluster, "/other", 4, {{"VHOST", "b.org"}});
  launch(cluster, "/gate", 5, {{"VHOST", "*.a.org"}, {"REDIRECT_TO_HTTPS", "true"}});
  node.reconcile(cluster.take());
  CHECK(internal_apps(node).empty());
  launch(cluster, "/gate", 5, {{"VHOST", "*.a.org"}, {"AUTH", "realm:user:saHW9GdxihkGQ"}});
  node.reconcile(cluster.take());
  CHECK(internal_apps(node) == "/canary /standby /wiki");
  launch(cluster, "/gate", 5, {{"VHOST", "*.a.org"}});
  node.reconcile(cluster.take());
  CHECK(internal_apps(node).empty());
}

TEST_CASE("edge proxy: an invalid weight of a shadowed password opens no service port") {
  Cluster cluster;
  Node node = started(cluster, 0);
  launch(cluster, "/site", 1, {{"VHOST", "a.org"}});
  launch(cluster, "/other", 2, {{"VHOST", "b.org"}});
  const auto relabel = [&](const char* path, const char* weight, bool has_auth = true) {
    Labels labels{
        {"VHOST", "a.org"}, {"PATH", path}, {"BACKEND_WEIGHT", weight}, {"PORT", "10003"}};
    if (has_auth) labels["AUTH"] = "realm:user:saHW9GdxihkGQ";
    launch(cluster, "/gate", 3, labels);
    node.reconcile(cluster.take());
    node.reload();
    return internal_apps(node);
  };
  CHECK(relabel("/admin", "-1") == "/site");
  CHECK(relabel("/admin", "low") == "/site");
  CHECK(relabel("/admin", "5").empty());
  CHECK(relabel("/admin", "low", false).empty());
  CHECK(relabel("/", "low").empty());  // a broken app yields to one with the same route
}

TEST_CASE("edge proxy: the lists of clients reload an HAProxy with only dedicated listeners") {
  MainSettings settings;
  settings.http = settings.https = 0;
  std::set<std::string> digests;
  const std::vector<Prefix> one{*Prefix::parse("10.0.0.1")};
  const std::vector<Prefix> other{*Prefix::parse("10.0.0.2")};
  for (const ClientTrust& trust : {ClientTrust{one, one}, {one, other}, {other, one}}) {
    settings.trust = trust;
    digests.insert(config_digest_of(main_config_text(settings, {{}, {}, {}, "digest"}, {})));
  }
  CHECK(digests.size() == 3);
}

TEST_CASE("edge proxy: an instance change takes a few commands and one small file") {
  Cluster cluster;
  Node node = started(cluster, 3);
  cluster.put(task_of("/app1", 13, labels_of("app1.example.org")));
  const auto commands = node.reconcile(cluster.take());
  const std::string backend = node.backend_of("app1.example.org");
  CHECK(commands ==
        std::vector<std::string>{"set server " + backend + "/s3 addr 10.0.0.13 port 31000",
                                 "set server " + backend + "/s3 state ready"});
  CHECK(node.last_written == 1);
  cluster.erase(task_of("/app1", 11, {}));
  CHECK(node.reconcile(cluster.take()) ==
        std::vector<std::string>{"set server " + backend + "/s1 state maint"});
}

TEST_CASE("edge proxy: among 1,000 apps, an instance changes only its app's file and slot") {
  Cluster cluster;
  for (unsigned i = 0; i < 4'000; ++i) {
    const std::string name = "app" + std::to_string(i / 4);
    cluster.put(task_of('/' + name, i, labels_of(name + ".example.org")));
  }
  Node node;
  node.reconcile(cluster.take());
  node.reload();
  CHECK(node.proxy.consume_owners_changed());
  for (const unsigned more : {1U, 2U, 3U}) {  // a fifth instance wants more slots than there are
    cluster.put(task_of("/app500", 4'000 + more, labels_of("app500.example.org")));
    CHECK(node.reconcile(cluster.take()).size() == 2);
    CHECK(node.last_made == 1);
  }
  for (const unsigned gone : {2'000U, 2'001U, 2'002U}) {
    cluster.erase(task_of("/app500", gone, {}));
    CHECK(node.reconcile(cluster.take()).size() == 1);
    CHECK(node.last_made == 1);
  }
  CHECK_FALSE(node.proxy.consume_owners_changed());
}

TEST_CASE("edge proxy: thirty new apps need no reload") {
  Cluster cluster;
  Node node = started(cluster, 3);
  for (unsigned i = 0; i < 30; ++i) {
    const std::string name = "new" + std::to_string(i);
    cluster.put(task_of('/' + name, 100 + i, labels_of(name + ".example.org")));
    node.reconcile(cluster.take());
    CHECK(node.proxy.reload_reason(node.haproxy.mark()).empty());
    CHECK(node.haproxy.serving(node.backend_of(name + ".example.org")) ==
          std::set{at(100 + i, 31000)});
  }
  CHECK(node.proxy.short_of_spares());
}

TEST_CASE("edge proxy: a restarted daemon changes nothing, whether or not HAProxy runs") {
  Cluster cluster;
  Node node = started(cluster, 5);
  cluster.put(task_of("/late", 77, labels_of("late.example.org")));
  cluster.erase(task_of("/app2", 21, {}));
  node.reconcile(cluster.take());
  for (const bool runs : {true, false}) {
    CAPTURE(runs);
    Node next;
    next.haproxy = node.haproxy;
    next.files = node.files;
    if (!runs) next.haproxy.start(node.files);
    next.proxy.adopt_haproxy_state(next.haproxy.found());
    CHECK(next.reconcile(cluster.all()).empty());
    CHECK(next.last_written == 0);
    CHECK(next.proxy.reload_reason(next.haproxy.mark()).empty());
  }
}

TEST_CASE("edge proxy: an app gets its dedicated section with the next reload") {
  Cluster cluster;
  Node node = started(cluster, 2);
  Labels labels = labels_of("app1.example.org");
  labels["HAPROXY_0_BALANCE"] = "source";
  const std::string before = node.backend_of("app1.example.org");
  for (const unsigned j : {11U, 12U}) cluster.put(task_of("/app1", j, labels));
  node.reconcile(cluster.take());
  CHECK(node.backend_of("app1.example.org") == before);  // the old backend serves until then
  CHECK(node.proxy.reload_reason(node.haproxy.mark()) == "apps");
  node.reload();
  CHECK(node.proxy.reload_reason(node.haproxy.mark()).empty());
  const std::string after = node.backend_of("app1.example.org");
  CHECK(is_dedicated_backend(after));
  CHECK(node.files.at("backends/" + after + ".cfg").contains("balance source"));
}

TEST_CASE("edge proxy: an app that HAProxy rejects is excluded until its settings change") {
  Cluster cluster;
  Node node = started(cluster, 3);
  Labels labels = labels_of("app1.example.org");
  labels["HAPROXY_0_BALANCE"] = "source";
  for (const unsigned j : {11U, 12U}) cluster.put(task_of("/app1", j, labels));
  node.reconcile(cluster.take());
  const auto parts = node.proxy.config_fragments(node.apps);
  REQUIRE(parts.size() == 1);
  CHECK(parts[0].port.app == "/app1");
  node.proxy.exclude_ports({{parts[0].port, {parts[0].backend, "it is too long"}}});
  cluster.put(task_of("/app1", 13, labels));
  node.reconcile(cluster.take());
  CHECK(node.proxy.excluded_ports().size() == 1);
  CHECK(node.proxy.reload_reason(node.haproxy.mark()).empty());
  CHECK(!node.files.contains("backends/" + parts[0].backend + ".cfg"));
  CHECK(node.backend_of("app1.example.org").empty());
  CHECK(node.haproxy.serving(node.backend_of("app2.example.org")).size() == 2);
  MainSettings others = settings();
  others.additions.global = "  maxconn 5\n";
  SUBCASE("other settings") {
    node.proxy.set_settings(others);
  }
  SUBCASE("other labels") {
    labels["HAPROXY_0_BALANCE"] = "first";
  }
  for (const unsigned j : {11U, 12U, 13U}) cluster.put(task_of("/app1", j, labels));
  node.reconcile(cluster.take());
  CHECK(node.proxy.excluded_ports().empty());
  node.reload();
  CHECK(node.haproxy.serving(node.backend_of("app1.example.org")).size() == 3);
}

TEST_CASE("edge proxy: an app without a backend does not shadow other apps") {
  Cluster cluster;
  Node node = started(cluster, 2);
  const std::string host = "app1.example.org";
  const std::string plain = node.backend_of(host);
  const auto put = [&](const std::string& id, unsigned number, Labels labels) {
    Task task = task_of(id, number, labels);
    task.app = Shared{MarathonApp{id, {port(10007)}, std::move(labels)}};
    cluster.put(task);
    node.reconcile(cluster.take());
  };
  put("/other", 60, {{"HAPROXY_GROUP", "external"}});
  const std::string other = node.proxy.placement_of({"/other", 0}).backend;
  Labels labels = labels_of(host);
  labels["HAPROXY_0_BACKEND_WEIGHT"] = "9";  // the app takes all requests for the host
  labels["HAPROXY_0_AUTH"] = "Shop:joe:$5$saltsalt$0IyaXrmV7.sGNS6tirgqHLqX/G.FBvgkYA.lpPdS5sA";
  put("/best", 50, labels);
  const auto leads = [&](std::string_view map, const std::string& key) {
    const Map& known = node.haproxy.state().maps.at(std::string{map});
    const auto found = known.find(key);
    return found == known.end() ? std::string{} : found->second;
  };
  CHECK(node.proxy.reload_reason(node.haproxy.mark()) == "apps");
  CHECK(leads(kHostsMap, host) == plain);
  CHECK(leads(kPathsMap, host + '/') == plain);
  CHECK(leads(kPortsMap, "10007") == other);
  node.reload();
  const std::string best = node.proxy.placement_of({"/best", 0}).backend;
  CHECK(is_dedicated_backend(best));
  CHECK(leads(kPathsMap, host + '/') == best);
  CHECK(leads(kPortsMap, "10007") == best);
  node.proxy.exclude_ports({{{"/best", 0}, {best, "it is too long"}}});
  node.reconcile({});
  for (const bool again : {false, true}) {
    CAPTURE(again);
    CHECK(leads(kPathsMap, host + '/') == plain);
    CHECK(leads(kPortsMap, "10007") == other);
    node.reload();
  }
}

TEST_CASE(
    "edge proxy: with more instances than slots, the first ones serve until a reload adds slots") {
  Cluster cluster;
  Node node = started(cluster, 1);
  for (unsigned i = 0; i < 20; ++i) {
    cluster.put(task_of("/app0", 50 + i, labels_of("app0.example.org")));
  }
  node.reconcile(cluster.take());
  CHECK(node.haproxy.serving(node.backend_of("app0.example.org")).size() == kSpareSlots);
  CHECK(node.proxy.reload_reason(node.haproxy.mark()) == "slots");
  node.reload();
  CHECK(node.haproxy.serving(node.backend_of("app0.example.org")).size() == 22);
  CHECK(node.proxy.reload_reason(node.haproxy.mark()).empty());
}

TEST_CASE("edge proxy: a slot is used again once its last connection has ended") {
  Cluster cluster;
  Node node = started(cluster, 1);
  for (unsigned i = 0; i < 40; ++i) {  // the emulated HAProxy fails a slot that moves while busy
    cluster.put(task_of("/app0", 100 + i, labels_of("app0.example.org")));
    node.reconcile(cluster.take());
    cluster.erase(task_of("/app0", i == 0 ? 1 : 99 + i, {}));
    node.reconcile(cluster.take());
    if (i % 3 == 0) node.rest_slots();
  }
  CHECK(node.haproxy.serving(node.backend_of("app0.example.org")) ==
        std::set{at(2, 31000), at(139, 31000)});
}

TEST_CASE("edge proxy: service ports stay open until Marathon has reported them") {
  Cluster cluster;
  Node node;
  Task task = task_of("/db", 1, {{"HAPROXY_GROUP", "external"}});
  task.app = Shared{MarathonApp{"/db", {port(10007)}, {{"HAPROXY_GROUP", "external"}}}};
  cluster.put(task);
  node.reconcile(cluster.take());
  node.reload();
  const Map ports = node.haproxy.found().maps.at(std::string{kPortsMap});
  REQUIRE(ports.size() == 1);
  CHECK(ports.begin()->first == "10007");
  task.app = {};
  Node next;
  next.haproxy = node.haproxy;
  next.proxy.adopt_haproxy_state(next.haproxy.found());
  cluster.put(task);
  next.apps.apply(cluster.all());
  CHECK(next.proxy.reconcile(next.apps, true).empty());
  next.haproxy.execute(next.proxy.reconcile(next.apps, false));
  CHECK(next.haproxy.found().maps.at(std::string{kPortsMap}).empty());
}

TEST_CASE("edge proxy: a service port outside the range is opened unless it is in use") {
  Cluster cluster;
  Node node = started(cluster, 1);
  Task task = task_of("/db", 90, {{"HAPROXY_GROUP", "external"}});
  task.app = Shared{MarathonApp{"/db", {port(5432)}, {{"HAPROXY_GROUP", "external"}}}};
  cluster.put(task);
  node.reconcile(cluster.take());
  CHECK(node.proxy.reload_reason(node.haproxy.mark()) == "settings");
  CHECK(node.proxy.wanted_binds().contains({port(5432), {}}));
  CHECK(bound_ports(node.files.at("haproxy.cfg")).contains(port(5432)));
  task.state = TaskState::killing;  // no reload for a port whose app is away for a moment
  cluster.put(task);
  node.reconcile(cluster.take());
  CHECK(bound_ports(node.files.at("haproxy.cfg")).contains(port(5432)));
  node.proxy.set_unavailable({{Bind{port(5432), {}}, "in use"}});
  node.reconcile({});
  CHECK(!bound_ports(node.files.at("haproxy.cfg")).contains(port(5432)));
}

TEST_CASE("edge proxy: only the port that is in use is skipped in the range") {
  Cluster cluster;
  Node node = started(cluster, 1);
  const auto opens = [&node](std::uint16_t number) {
    return bound_ports(node.files.at("haproxy.cfg")).contains(port(number));
  };
  CHECK(node.proxy.wanted_binds().contains({port(10050), {}}));
  CHECK(opens(10050));
  node.proxy.set_unavailable({{Bind{port(10050), {}}, "in use"}});
  node.reconcile({});
  CHECK(!opens(10050));
  CHECK((opens(10000) && opens(10049) && opens(10051) && opens(10100)));
  CHECK(node.proxy.reload_reason(node.haproxy.mark()) == "settings");
}

TEST_CASE("edge proxy: only the virtual host listener whose port is in use is skipped") {
  Cluster cluster;
  Node node = started(cluster, 1);
  MainSettings secure = settings();
  CHECK(!node.proxy.wanted_binds().contains({port(443), {}}));  // there is no certificate
  secure.crt_list = "/certs/list";
  node.proxy.set_settings(secure);
  node.reconcile({});
  node.reload();
  const Bind http{port(80), {}};
  const Bind https{port(443), {}};
  for (const auto& [lost, other] : {std::pair{http, https}, std::pair{https, http}}) {
    CHECK(node.proxy.wanted_binds().contains(lost));
    node.proxy.set_unavailable({{lost, "in use"}});
    node.reconcile({});
    const auto opened = bound_ports(node.files.at("haproxy.cfg"));
    CHECK(!opened.contains(lost.port));
    CHECK(opened.contains(other.port));
    CHECK(node.proxy.reload_reason(node.haproxy.mark()) == "settings");
  }
}

TEST_CASE("edge proxy: an app's port binds to the edge's address unless the app specifies one") {
  Cluster cluster;
  Node node;
  MainSettings two = settings();
  two.addresses = {at(1, 1).address, *IpAddress::parse("fd00::1")};
  node.proxy.set_settings(two);
  Labels labels{{"HAPROXY_GROUP", "external"}, {"HAPROXY_0_BIND_OPTIONS", "v4v6 accept-proxy"}};
  const auto text = [&] {
    Task task = task_of("/a", 50, labels);
    task.app = Shared{MarathonApp{"/a", {port(7000)}, labels}};
    cluster.put(task);
    node.reconcile(cluster.take());
    const auto own = std::ranges::find_if(
        node.files, [](const auto& file) { return file.first.starts_with("backends/own_"); });
    REQUIRE(own != node.files.end());
    return own->second;
  };
  CHECK(
      text().contains("  bind 10.0.0.1:7000 accept-proxy\n"
                      "  bind [fd00::1]:7000 v6only accept-proxy\n"));
  CHECK(bound_ports(text()).contains(port(7000)));
  labels["HAPROXY_0_BIND_ADDR"] = "10.0.0.9";
  CHECK(text().contains("\n  bind 10.0.0.9:7000 v4v6 accept-proxy\n"));
  CHECK(bound_ports(text()).contains(port(7000)));
}

TEST_CASE("edge proxy: an app's dedicated port is opened once, for one app") {
  Cluster cluster;
  Node node = started(cluster, 1);
  const auto put = [&](const std::string& app, unsigned number, std::uint16_t at, Labels labels) {
    labels["HAPROXY_GROUP"] = "external";
    Task task = task_of(app, number, labels);
    task.app = Shared{MarathonApp{app, {port(at)}, labels}};
    cluster.put(task);
  };
  put("/a", 50, 10005, {{"HAPROXY_0_BIND_OPTIONS", "accept-proxy"}});
  put("/b", 60, 10005, {{"HAPROXY_0_BIND_OPTIONS", "tfo"}});
  put("/c", 70, 7000, {{"HAPROXY_0_BIND_ADDR", "10.0.0.9"}});
  put("/d", 80, 80, {{"HAPROXY_0_BIND_OPTIONS", "tfo"}});  // the edge's own
  node.reconcile(cluster.take());
  const std::string& main = node.files.at("haproxy.cfg");
  CHECK(main.contains("bind 0.0.0.0:10000-10004\n  bind 0.0.0.0:10006-10100\n"));
  const auto opened = [&] {
    std::string binds;
    for (const auto& [name, text] : node.files) {
      const std::size_t at = name.starts_with("backends/own_") ? text.find("  bind ") : text.npos;
      if (at != text.npos) binds += text.substr(at, text.find('\n', at) - at) + '\n';
    }
    return binds;
  };
  CHECK(opened().contains("  bind 0.0.0.0:10005 accept-proxy\n"));
  CHECK(opened().contains("  bind 10.0.0.9:7000\n"));
  CHECK(std::ranges::count(opened(), '\n') == 2);
  const Bind taken{port(7000), IpAddress{IpAddress::V4{10, 0, 0, 9}}};
  CHECK(node.proxy.wanted_binds().contains(taken));
  node.reload();
  node.proxy.set_unavailable({{taken, "in use"}});
  node.reconcile({});
  CHECK(std::ranges::count(opened(), '\n') == 1);
  CHECK(node.proxy.reload_reason(node.haproxy.mark()) == "settings");
}

TEST_CASE("edge proxy: HAProxy matches the cluster after any sequence of events") {
  muster::testing::for_each_seed(60, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    std::mt19937_64 random{seed};
    const auto below = [&](unsigned n) { return static_cast<unsigned>(random() % n); };
    Cluster cluster;
    Node node = started(cluster, 4);
    unsigned number = 100;
    for (int step = 0; step < 150; ++step) {
      const std::string name = "app" + std::to_string(below(8));
      Labels labels = labels_of(name + ".example.org");
      if (below(10) == 0) labels["HAPROXY_0_STICKY"] = "true";
      if (below(20) == 0) labels["HAPROXY_0_MODE"] = "tcp";
      if (below(20) == 0) labels["HAPROXY_0_BALANCE"] = "source";
      if (below(10) == 0) labels["HAPROXY_0_PATH"] = "/api";
      const unsigned what = below(12);
      if (what < 5) cluster.put(task_of('/' + name, ++number, labels));
      if (what >= 5 && what < 10 && !cluster.tasks().empty()) {
        auto task = cluster.tasks().begin();
        std::advance(task, below(static_cast<unsigned>(cluster.tasks().size())));
        cluster.erase(*task->second);
      }
      node.reconcile(cluster.take());
      if (below(5) == 0) node.rest_slots();
      if (what == 10) node.reload();
      if (what == 11) node.read_haproxy_state();
      const bool waits = !node.proxy.reload_reason(node.haproxy.mark()).empty();
      for (const auto& [port, served] : node.apps.ports()) {
        const Proxy::Placement place = node.proxy.placement_of(port);
        CHECK((waits || !place.backend.empty() || served.serving.empty()));
        if (place.backend.empty()) continue;
        CHECK(node.haproxy.serving(place.backend).size() + place.missing == served.serving.size());
      }
    }
    node.reload();
    CHECK(node.proxy.reload_reason(node.haproxy.mark()).empty());
    for (const auto& [port, served] : node.apps.ports()) {
      CHECK(node.haproxy.serving(node.proxy.placement_of(port).backend) == served.serving);
    }
    CHECK(node.read_haproxy_state().empty());
  });
}
