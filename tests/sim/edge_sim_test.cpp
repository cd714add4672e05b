// Runs the ingress's Scheduler and Proxy through random changes and faults; see README.md.

#include <array>
#include <chrono>
#include <optional>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "edge/core/lookup.hpp"
#include "tests/sim/edge_daemon.hpp"
#include "tests/sim/seeds.hpp"
#include "tests/unit/edge/cluster_samples.hpp"

namespace {

using namespace muster;
using namespace muster::edge;
using namespace muster::edge::sim;
using namespace std::chrono_literals;

constexpr Duration kTick = 50ms;
/// Longer than the scheduler's periodic jobs, so a reload that one of them causes is noticed.
constexpr Duration kQuietTime = 65s;
constexpr Duration kConvergenceLimit = 2 * ReloadSchedule::kMaxPause;
/// A change during a reload can need another one.
constexpr std::size_t kReloadsPerEvent = 2;
/// A culprit search takes up to three reloads for each of the three apps and the file. It runs
/// again after that file has changed.
constexpr std::size_t kSearchReloads = 24;

struct DeclaredApp {
  std::string id;
  std::string host = {};
  std::string balance = "roundrobin";
  std::string allowed = {};  // a network, which needs a dedicated section
  std::vector<Task> tasks = {};
};

bool is_bad(std::string_view text) {
  return mentions(text, kInvalidNetwork) || mentions(text, kUnloadableNetwork);
}

class Simulation {
 public:
  explicit Simulation(std::uint64_t seed) : host_{seed} {
    for (DeclaredApp& app : apps_) {
      app.host = app.id.substr(1) + ".test";
      scale(app, 2);
    }
    run_for(5s);
  }

  const std::string& history() const { return host_.history; }
  const std::string& error() const { return daemon_->status().error; }
  bool is_retrying() const { return daemon_->status().is_retrying; }
  EdgeHost& host() { return host_; }

  void restrict_first_app(std::string_view network) {
    apps_[0].allowed = network;
    deploy(apps_[0]);
  }

  /// Most events follow each other within the time of one reload.
  void run_burst(std::size_t events) {
    for (std::size_t i = 0; i < events; ++i) {
      if (rng_.chance(70)) {
        make_change();
      } else {
        inject_fault();
      }
      run_for(random_delay(rng_, rng_.chance(80) ? 1'500 : 10'000));
    }
    require_convergence(events);
  }

  void require_convergence(std::size_t events) {
    settle();
    const std::size_t search = host_.haproxy.consume_failures() ? kSearchReloads : 0;
    REQUIRE(std::exchange(host_.reloads, 0) <= kReloadsPerEvent * events + search);
    require_declared_state(host_.haproxy.worker(), host_.haproxy.loaded());
    INFO("after a start from the files");
    edge::testing::EmulatedHaproxy restarted;
    restarted.start(host_.disk);
    require_declared_state(restarted, host_.disk);
    REQUIRE(error().empty());
    REQUIRE(!is_retrying());
  }

  void run_for(Duration time) {
    for (const TimePoint end = host_.now + time; host_.now < end; host_.now += kTick) {
      host_.haproxy.advance(host_.now);
      if (!daemon_ && host_.now >= daemon_start_) daemon_.emplace(host_).apply(cluster_.all());
      if (daemon_) daemon_->advance();
    }
  }

 private:
  void settle() {
    const TimePoint start = host_.now;
    for (TimePoint busy = start; host_.now - busy < kQuietTime; run_for(500ms)) {
      if (!daemon_ || !host_.haproxy.counts() || !daemon_->status().pending_reload.empty())
        busy = host_.now;
      REQUIRE(busy - start < kConvergenceLimit);
    }
  }

  void resize(DeclaredApp& app, std::size_t count) {
    Labels labels{{"HAPROXY_0_BALANCE", app.balance},
                  {"HAPROXY_0_VHOST", app.host},
                  {"HAPROXY_GROUP", "external"}};
    if (!app.allowed.empty())
      labels.insert(labels.begin(), {"HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL", app.allowed});
    for (; app.tasks.size() > count; app.tasks.pop_back()) cluster_.erase(app.tasks.back());
    while (app.tasks.size() < count) {
      cluster_.put(app.tasks.emplace_back(edge::testing::task_of(app.id, ++serial_, labels)));
    }
  }

  void scale(DeclaredApp& app, std::size_t count) {
    host_.log(app.id + ": " + std::to_string(count) + " tasks, " + app.host + ' ' + app.balance +
              ' ' + app.allowed);
    resize(app, count);
    ClusterDelta delta = cluster_.take();
    if (daemon_) daemon_->apply(std::move(delta));
  }

  void deploy(DeclaredApp& app) {
    const std::size_t count = app.tasks.size();
    resize(app, 0);
    scale(app, count);
  }

  std::string random_network() {
    if (rng_.chance(30)) return std::string{rng_.chance(50) ? kInvalidNetwork : kUnloadableNetwork};
    return "192.168." + std::to_string(rng_.below(4)) + ".0/24";
  }

  void make_change() {
    // Successive changes of one app interact the most.
    if (rng_.chance(30)) changing_app_ = rng_.below(apps_.size());
    DeclaredApp& app = apps_.at(changing_app_);
    if (rng_.chance(15)) {
      const std::string line = "setenv OFFICE " + random_network();
      host_.log("global.cfg: " + line);
      host_.operator_files.current["global.cfg"] = line + '\n';
    } else if (rng_.chance(50)) {
      scale(app, rng_.below(rng_.chance(50) ? 4 : 30));  // an app without tasks is deleted
    } else {
      if (rng_.chance(20)) app.host = "site" + std::to_string(++serial_) + ".test";
      app.balance = rng_.chance(20) ? "leastconn" : "roundrobin";
      app.allowed = rng_.chance(50) ? random_network() : "";
      deploy(app);
    }
  }

  void inject_fault() {
    switch (rng_.below(6)) {
      case 0:
        host_.log("the next reload is slow");
        return host_.haproxy.delay_next_reload(
            random_delay(rng_, rng_.chance(70) ? 10'000 : 90'000));
      case 1:
        host_.log("the next reload fails");
        may_blame_valid_items_ = true;
        return host_.haproxy.fail_next_reload();
      case 2:
        host_.log("HAProxy crashes");
        may_blame_valid_items_ |= daemon_ && !daemon_->status().pending_reload.empty();
        return host_.haproxy.crash(host_.now);
      case 3:
        host_.log("the daemon crashes");
        daemon_start_ = host_.now + random_delay(rng_, 5'000);
        return daemon_.reset();
      case 4:
        if (host_.haproxy.reload(host_.now)) host_.log("another program reloads HAProxy");
        return;
      default:
        host_.log("the disk is full");
        host_.disk_full_until = host_.now + random_delay(rng_, 10'000);
    }
  }

  /// An item may be missing only if it is bad, or was new in a reload that failed for another
  /// reason.
  void require_valid_exclusion(const std::string& text, const std::string& reason) const {
    INFO("excluded, because ", reason);
    REQUIRE(!mentions(reason, kWithheldReason));
    REQUIRE((is_bad(text) || (may_blame_valid_items_ && mentions(reason, kCulpritReason))));
  }

  void require_declared_state(edge::testing::EmulatedHaproxy& haproxy, const Files& files) const {
    REQUIRE(!mentions(files, kUnloadableNetwork));
    Map hosts = haproxy.state().maps.at(std::string{kHostsMap});
    for (const DeclaredApp& app : apps_) {
      if (app.tasks.empty()) continue;
      INFO("app ", app.id);
      REQUIRE(hosts.contains(app.host));
      const std::string backend = hosts.extract(app.host).mapped();
      if (const auto& excluded = daemon_->proxy().excluded_ports();
          excluded.contains({app.id, 0})) {
        require_valid_exclusion(app.allowed, excluded.at({app.id, 0}).reason);
        REQUIRE(backend == kNoBackend);
        continue;
      }
      std::set<Endpoint> instances;
      for (const Task& task : app.tasks) instances.insert(task.ports[0].endpoints[0]);
      REQUIRE((haproxy.serving(backend) == instances));
      const std::string& section =
          files.at(std::string{kBackendsDirectory} + '/' + backend + ".cfg");
      REQUIRE(mentions(section, "allowed src " + app.allowed) == !app.allowed.empty());
      REQUIRE(mentions(section, "balance leastconn") == (app.balance == "leastconn"));
    }
    REQUIRE(hosts.empty());
    for (const auto& [name, text] : host_.operator_files.current) {
      if (const auto& rejected = daemon_->status().rejected_files; rejected.contains(name)) {
        require_valid_exclusion(text, rejected.at(name));
      } else {
        REQUIRE(mentions(files.at(std::string{kMainFile}), text));
      }
    }
  }

  EdgeHost host_;
  Rng& rng_ = host_.rng;
  edge::testing::Cluster cluster_;
  std::array<DeclaredApp, 3> apps_{{{"/a"}, {"/b"}, {"/c"}}};
  std::size_t changing_app_ = 0;
  unsigned serial_ = 0;
  std::optional<EdgeDaemon> daemon_;
  TimePoint daemon_start_{};
  bool may_blame_valid_items_ = false;
};

TEST_CASE("edge simulation: HAProxy converges to the declared state with few reloads") {
  gossip::sim::for_seeds(1, 100, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Simulation simulation{seed};
    INFO(simulation.history());
    for (const std::size_t events : {8U, 20U, 2U}) simulation.run_burst(events);
  });
}

TEST_CASE("edge simulation: a valid file is loaded while an app is excluded for a failed reload") {
  Simulation simulation{1};
  INFO(simulation.history());
  simulation.restrict_first_app(kUnloadableNetwork);
  simulation.require_convergence(1);
  simulation.host().operator_files.current["global.cfg"] = "maxconn 500\n";
  simulation.require_convergence(1);
}

TEST_CASE("edge simulation: a retry is reported only after a failed reload") {
  for (const std::string_view network :
       std::array<std::string_view, 3>{"192.168.0.0/24", kInvalidNetwork, kUnloadableNetwork}) {
    Simulation simulation{1};
    INFO(simulation.history());
    simulation.restrict_first_app(network);
    bool has_retried = false;
    for (Duration elapsed{}; elapsed < 30s; elapsed += kTick) {
      simulation.run_for(kTick);
      has_retried |= simulation.is_retrying();
    }
    CHECK(has_retried == (network == kUnloadableNetwork));
    CHECK(!simulation.is_retrying());
  }
}

TEST_CASE("edge simulation: the error of a slow reload lasts until HAProxy is up to date") {
  for (const std::uint64_t seed : {1U, 2U, 3U}) {  // the old process may or may not respond
    Simulation simulation{seed};
    INFO(simulation.history());
    simulation.host().haproxy.delay_next_reload(90s);
    simulation.restrict_first_app("192.168.0.0/24");
    simulation.run_for(80s);
    CHECK(!simulation.error().empty());
    simulation.require_convergence(1);
  }
}

TEST_CASE("edge simulation: the error changes when a faulty HAProxy stops") {
  Simulation simulation{1};
  INFO(simulation.history());
  EdgeHost& host = simulation.host();
  // An earlier outage postpones the next check of the installed version.
  host.haproxy.stop();
  simulation.run_for(5s);
  REQUIRE(simulation.error() == "HAProxy is not running");
  host.haproxy.crash(host.now);
  simulation.run_for(10s);
  REQUIRE(simulation.error().empty());

  SUBCASE("its worker hangs") {
    host.haproxy.freeze_worker();
    simulation.run_for(10s);
    REQUIRE(mentions(simulation.error(), "is unresponsive"));
  }
  SUBCASE("its worker exits before its master") {
    host.haproxy.close_stats_socket();
    for (const TimePoint end = host.now + 5s; simulation.error().empty();
         simulation.run_for(kTick)) {
      REQUIRE(host.now < end);
    }
    REQUIRE(mentions(simulation.error(), "without its stats socket"));
  }
  host.haproxy.stop();
  simulation.run_for(5s);
  CHECK(simulation.error() == "HAProxy is not running");
}

TEST_CASE("edge simulation: HAProxy starts although an invalid edit follows an unloadable one") {
  Simulation simulation{1};
  INFO(simulation.history());
  EdgeHost& host = simulation.host();
  std::string& file = host.operator_files.current["global.cfg"];
  file = "maxconn 500\n";
  simulation.require_convergence(1);
  file = "setenv OFFICE " + std::string{kUnloadableNetwork};
  for (const TimePoint end = host.now + 10s; !mentions(host.disk, file);
       simulation.run_for(kTick)) {
    REQUIRE(host.now < end);
  }
  host.haproxy.crash(host.now);
  file = "setenv OFFICE " + std::string{kInvalidNetwork};
  simulation.require_convergence(3);
  CHECK(mentions(host.haproxy.loaded(), "maxconn 500"));
}

}  // namespace
