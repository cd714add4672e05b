#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include <doctest/doctest.h>

#include "base/rng.hpp"
#include "dev/marathon/marathon_json.hpp"
#include "marathon/core/health_tracker.hpp"
#include "marathon/core/hints.hpp"
#include "tests/support/seeds.hpp"
#include "tests/unit/dev/marathon_driver.hpp"

// The emulated Marathon shares no code with the client, and is tested against real recordings.

using namespace muster;
using namespace muster::marathon;
using muster::testing::MarathonDriver;

namespace {

/// Follows the emulated Marathon as the client does: all apps once, then those that events name.
class Watcher {
 public:
  explicit Watcher(MarathonDriver& driver) : driver_{driver} {
    driver_.marathon.take_events();
    refresh_all(true);
  }

  void refresh_all(bool interrupted) {
    auto apps = parse_apps(dev::marathon_apps(driver_.marathon, true));
    REQUIRE(apps.has_value());
    CHECK(apps->problems.empty());
    take(tracker_.apply_all(std::move(apps->list), interrupted));
  }
  /// Refreshes the apps with pending instances, regardless of events.
  void refresh_pending() {
    for (const std::string& id : std::set<std::string>{tracker_.pending()}) read(id);
  }
  void process_events() {
    SseDecoder decoder;
    for (const std::string& text : driver_.marathon.take_events()) {
      decoder.feed(text);
      while (const auto event = decoder.next()) {
        const Hint hint = parse_hint(*event);
        CHECK_FALSE(hint.all);
        for (const std::string& id : hint.apps) read(id);
      }
    }
    take(tracker_.forget_ended_tasks([](const TaskKey&) { return false; }));
  }
  std::string health_of(const std::string& task) const {
    const auto found = health_.find(task);
    return found == health_.end() ? "nothing" : std::string{to_string(found->second)};
  }

 private:
  void read(const std::string& id) {
    auto app = parse_app(dev::marathon_app(driver_.marathon.apps().at(id)));
    REQUIRE(app.has_value());
    REQUIRE(app->list.size() == 1);
    CHECK(app->problems.empty());
    CHECK(app->list.front().definition.service_ports.size() == 1);
    take(tracker_.apply(std::move(app->list.front())));
  }
  void take(const MarathonUpdate& update) {
    for (const CheckedTask& task : update.tasks) {
      health_.insert_or_assign(task.key.task.str(), task.health);
    }
    for (const TaskKey& key : update.tasks_gone) health_.erase(key.task.str());
  }

  MarathonDriver& driver_;
  HealthTracker tracker_{FrameworkId{"F"}, {}};
  std::map<std::string, Health> health_;
};

/// Returns true if an instance with this health receives no traffic.
bool is_excluded(const std::string& health) {
  return health == "pending" || health == "unhealthy";
}

/// Simulates a cluster whose instances start, stop and fail, and whose Marathon has outages and
/// loses its results.
class Simulation {
 public:
  explicit Simulation(std::uint64_t seed) : rng_{seed} {
    for (const char* name : {"a", "b", "c"}) {
      driver_.add(R"({"id": "/)" + std::string{name} + R"(", "cmd": "x", "instances": 40,
        "healthChecks": [{"protocol": "HTTP", "gracePeriodSeconds": 10, "intervalSeconds": 10,
                          "maxConsecutiveFailures": 0}]})");
      for (int i = 0; i < 3; ++i) start("/" + std::string{name});
    }
    watcher_.emplace(driver_);
  }

  void second() {
    driver_.advance(1);
    ++now_;
    if (outage_seconds_ > 0) return continue_outage();
    if (one_in(40)) start(std::string{"/"} + "abc"[rng_.below(3)]);
    for (auto& [task, instance] : instances_) {
      if (one_in(300)) instance.healthy = !instance.healthy;
    }
    if (one_in(35)) end_one();
    for (const dev::CheckJob& job : driver_.marathon.due_checks(driver_.now)) check(job);
    if (one_in(300)) {
      outage_seconds_ = 1 + static_cast<int>(rng_.below(60));
      driver_.marathon.take_events();
    } else if (one_in(20)) {
      driver_.marathon.take_events();  // lost
    } else {
      watcher_->process_events();
    }
    if (now_ % 60 == 0) watcher_->refresh_all(false);
    if (now_ % 5 == 0) watcher_->refresh_pending();
    check_invariants();
  }

 private:
  static constexpr int kSettled = 75;
  struct Instance {
    dev::TaskRef task;
    bool healthy = true;
    int began = 0;
    bool passed = false;  // has passed a check under any leader
    int passed_at = 0;    // for the first time since the last failure
    int failed_at = 0;    // of the failure that no success has followed; 0: there is none
    std::string health = "nothing";
  };

  bool one_in(std::uint64_t times) { return rng_.below(times) == 0; }

  void start(const std::string& app) {
    const dev::TaskRef task = driver_.run(app);
    instances_[task.task_id] = {.task = task, .healthy = !one_in(10), .began = now_};
  }
  void end_one() {
    if (instances_.size() < 5) return;
    const auto gone =
        std::next(instances_.begin(), static_cast<int>(rng_.below(instances_.size())));
    driver_.update(gone->second.task, dev::MesosState::killed);
    instances_.erase(gone);
  }
  void check(const dev::CheckJob& job) {
    Instance& instance = instances_.at(job.task.task_id);
    driver_.marathon.record_result(
        job, instance.healthy ? std::nullopt : std::optional{std::string{"no answer"}},
        driver_.now);
    if (instance.healthy) {
      if (!instance.passed || instance.failed_at != 0) instance.passed_at = now_;
      instance.passed = true;
      instance.failed_at = 0;
    } else if (instance.failed_at == 0) {
      instance.failed_at = now_;
    }
  }
  /// Half of the outages end with a new leader.
  void continue_outage() {
    check_invariants();
    if (--outage_seconds_ > 0) return;
    if (one_in(2)) driver_.marathon.elect(driver_.now);
    recovered_at_ = now_;
    watcher_->refresh_all(true);
  }
  void check_invariants() {
    // Events get lost; then all is read again within a minute.
    const bool settled = outage_seconds_ == 0 && now_ - recovered_at_ > kSettled;
    for (auto& [task, instance] : instances_) {
      const std::string before = std::exchange(instance.health, watcher_->health_of(task));
      const bool was_out = is_excluded(before);
      const bool out = is_excluded(instance.health);
      const bool good = instance.passed && instance.failed_at == 0;
      const int since = good ? instance.passed_at : std::max(instance.failed_at, instance.began);
      const bool must_be_in = good && (before == "healthy" || (settled && now_ - since > kSettled));
      const bool must_be_out = !good && (was_out || (settled && now_ - since > kSettled));
      if (must_be_in && out) FAIL_CHECK(task << " is out at " << now_);
      if (must_be_out && !out) FAIL_CHECK(task << " is in at " << now_);
    }
  }

  Rng rng_;
  MarathonDriver driver_;
  std::optional<Watcher> watcher_;
  std::map<std::string, Instance> instances_;
  int now_ = 0;
  int outage_seconds_ = 0;
  int recovered_at_ = 0;  // end of the last outage
};

constexpr const char* kChecked = R"({"id": "/shop/web", "cmd": "x", "instances": 2,
  "healthChecks": [{"protocol": "HTTP", "path": "/health", "gracePeriodSeconds": 10,
                    "intervalSeconds": 20, "maxConsecutiveFailures": 2}]})";

}  // namespace

TEST_CASE("an instance of the emulated Marathon waits, serves, fails, and outlives its leader") {
  MarathonDriver driver;
  driver.add(kChecked);
  const std::string old = driver.run("/shop/web").task_id;
  Watcher watcher{driver};
  CHECK(watcher.health_of(old) == "pending");

  driver.advance(1);
  const dev::CheckJob job{.task = driver.run("/shop/web")};
  const std::string& task = job.task.task_id;
  watcher.process_events();
  CHECK(watcher.health_of(task) == "pending");
  driver.advance(5);
  driver.marathon.record_result(job, "503 Service Unavailable", driver.now);  // in the grace period
  watcher.process_events();
  CHECK(watcher.health_of(task) == "unhealthy");
  driver.advance(1);
  driver.marathon.record_result(job, std::nullopt, driver.now);
  watcher.process_events();
  CHECK(watcher.health_of(task) == "healthy");
  driver.advance(20);
  driver.marathon.record_result(job, "no answer", driver.now);
  watcher.process_events();
  CHECK(watcher.health_of(task) == "unhealthy");

  driver.marathon.elect(driver.now);
  watcher.refresh_all(true);
  CHECK(watcher.health_of(task) == "unhealthy");
  CHECK(watcher.health_of(old) == "pending");
  driver.advance(5);
  driver.marathon.record_result(job, std::nullopt, driver.now);
  watcher.process_events();
  CHECK(watcher.health_of(task) == "healthy");

  driver.update(job.task, dev::MesosState::killed);
  watcher.process_events();
  CHECK(watcher.health_of(task) == "nothing");
}

TEST_CASE("in an hour of restarts and lost events no healthy instance is excluded") {
  muster::testing::for_each_seed(3, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Simulation simulation{seed};
    for (int i = 0; i < 3600; ++i) simulation.second();
  });
}
