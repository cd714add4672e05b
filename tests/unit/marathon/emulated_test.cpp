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

// The emulated Marathon shares nothing with what reads it, and is held to recordings of real ones.

using namespace muster;
using namespace muster::marathon;
using muster::testing::MarathonDriver;

namespace {

/// Follows the emulated Marathon as the client does: all apps once, then those that events name.
class Watcher {
 public:
  explicit Watcher(MarathonDriver& driver) : driver_{driver} {
    driver_.marathon.take_events();
    hear_all(true);
  }

  void hear_all(bool interrupted) {
    auto apps = parse_apps(dev::marathon_apps(driver_.marathon, true));
    REQUIRE(apps.has_value());
    CHECK(apps->problems.empty());
    take(tracker_.apply_all(std::move(apps->list), interrupted));
  }
  /// Those that have instances waiting, whatever the events say.
  void look_at_pending() {
    for (const std::string& id : std::set<std::string>{tracker_.pending()}) read(id);
  }
  void hear_events() {
    SseDecoder decoder;
    for (const std::string& text : driver_.marathon.take_events()) {
      decoder.feed(text);
      while (const auto event = decoder.next()) {
        const Hint hint = parse_hint(*event);
        CHECK_FALSE(hint.all);
        for (const std::string& id : hint.apps) read(id);
      }
    }
  }
  std::string says(const std::string& task) const {
    const auto found = told_.find(task);
    return found == told_.end() ? "nothing" : std::string{to_string(found->second)};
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
  void take(const MarathonUpdate& news) {
    for (const CheckedTask& task : news.tasks) {
      told_.insert_or_assign(task.key.task.str(), task.health);
    }
    for (const TaskKey& key : news.tasks_gone) told_.erase(key.task.str());
  }

  MarathonDriver& driver_;
  HealthTracker tracker_{FrameworkId{"F"}, {}};
  std::map<std::string, Health> told_;
};

/// Whether the watcher takes it out.
bool is_out(const std::string& verdict) {
  return verdict == "pending" || verdict == "unhealthy";
}

/// An hour of a cluster whose instances come, go and fall ill, and whose Marathon is away now and
/// then, and forgets.
class Hour {
 public:
  explicit Hour(std::uint64_t seed) : rng_{seed} {
    for (const char* name : {"a", "b", "c"}) {
      driver_.add(R"({"id": "/)" + std::string{name} + R"(", "cmd": "x", "instances": 1,
        "healthChecks": [{"protocol": "HTTP", "gracePeriodSeconds": 10, "intervalSeconds": 10,
                          "maxConsecutiveFailures": 0}]})");
      for (int i = 0; i < 3; ++i) start("/" + std::string{name});
    }
    watcher_.emplace(driver_);
  }

  void second() {
    driver_.advance(1);
    ++now_;
    if (away_ > 0) return be_away();
    if (one_in(40)) start(std::string{"/"} + "abc"[rng_.below(3)]);
    for (auto& [task, instance] : instances_) {
      if (one_in(300)) instance.well = !instance.well;
    }
    if (one_in(35)) end_one();
    for (const dev::Marathon::Job& job : driver_.marathon.due_checks(driver_.now)) check(job);
    if (one_in(300)) {
      away_ = 1 + static_cast<int>(rng_.below(60));
      driver_.marathon.take_events();
    } else if (one_in(20)) {
      driver_.marathon.take_events();  // lost
    } else {
      watcher_->hear_events();
    }
    if (now_ % 60 == 0) watcher_->hear_all(false);
    if (now_ % 5 == 0) watcher_->look_at_pending();
    judge();
  }

 private:
  static constexpr int kSettled = 75;
  struct Instance {
    bool well = true;
    int began = 0;
    bool passed = false;  // a check, whoever led then
    int passed_at = 0;    // for the first time since the last failure
    int failed_at = 0;    // of the failure that no success has followed; 0: there is none
    std::string verdict = "nothing";
  };

  bool one_in(std::uint64_t times) { return rng_.below(times) == 0; }

  void start(const std::string& app) {
    std::string number = std::to_string(100'000 + made_++);
    const std::string task = driver_.run(app, 1, "4a8baa1c-e5f3-41f1-a6b8-02fc00" + number);
    instances_[task] = {.well = !one_in(10), .began = now_};
  }
  void end_one() {
    if (instances_.size() < 5) return;
    const auto gone =
        std::next(instances_.begin(), static_cast<int>(rng_.below(instances_.size())));
    driver_.update(gone->first, dev::MesosState::killed);
    driver_.marathon.expunge(gone->first, driver_.now);
    instances_.erase(gone);
  }
  void check(const dev::Marathon::Job& job) {
    Instance& instance = instances_.at(job.task_id);
    driver_.marathon.record_result(
        job, instance.well ? std::nullopt : std::optional{std::string{"no answer"}}, driver_.now);
    if (instance.well) {
      if (!instance.passed || instance.failed_at != 0) instance.passed_at = now_;
      instance.passed = true;
      instance.failed_at = 0;
    } else if (instance.failed_at == 0 && (instance.passed || now_ - instance.began >= 10)) {
      instance.failed_at = now_;
    }
  }
  /// Half of the times it is another leader that comes back.
  void be_away() {
    judge();
    if (--away_ > 0) return;
    if (one_in(2)) driver_.marathon.discard_results(driver_.now);
    back_ = now_;
    watcher_->hear_all(true);
  }
  void judge() {
    // Events get lost; then all is read again within a minute.
    const bool settled = away_ == 0 && now_ - back_ > kSettled;
    for (auto& [task, instance] : instances_) {
      const std::string before = std::exchange(instance.verdict, watcher_->says(task));
      const bool was_out = is_out(before);
      const bool out = is_out(instance.verdict);
      const bool good = instance.passed && instance.failed_at == 0;
      const int since = good ? instance.passed_at : std::max(instance.failed_at, instance.began);
      const bool must_be_in = good && (!was_out || (settled && now_ - since > kSettled));
      const bool must_be_out =
          !good && (before == "unhealthy" || (settled && now_ - since > kSettled));
      if (must_be_in && out) FAIL_CHECK(task << " is out at " << now_);
      if (must_be_out && !out) FAIL_CHECK(task << " is in at " << now_);
    }
  }

  Rng rng_;
  MarathonDriver driver_;
  std::optional<Watcher> watcher_;
  std::map<std::string, Instance> instances_;
  int made_ = 0;
  int now_ = 0;
  int away_ = 0;
  int back_ = 0;  // when it was away last
};

constexpr const char* kChecked = R"({"id": "/shop/web", "cmd": "x", "instances": 2,
  "healthChecks": [{"protocol": "HTTP", "path": "/health", "gracePeriodSeconds": 10,
                    "intervalSeconds": 20, "maxConsecutiveFailures": 2}]})";

}  // namespace

TEST_CASE("an instance of the emulated Marathon waits, serves, fails, and outlives its leader") {
  MarathonDriver driver;
  driver.add(kChecked);
  const std::string old = driver.run("/shop/web", 1);
  Watcher watcher{driver};
  CHECK(watcher.says(old) == "nothing");  // it may have served for days

  driver.advance(1);
  const std::string task = driver.run("/shop/web", 1, "4a8baa1c-e5f3-41f1-a6b8-02fc00000002");
  watcher.hear_events();
  CHECK(watcher.says(task) == "pending");
  const dev::Marathon::Job job{.app_id = "/shop/web", .task_id = task, .check = 0};
  driver.advance(5);
  driver.marathon.record_result(job, "503 Service Unavailable", driver.now);  // in the grace period
  watcher.hear_events();
  CHECK(watcher.says(task) == "pending");
  driver.advance(1);
  driver.marathon.record_result(job, std::nullopt, driver.now);
  watcher.hear_events();
  CHECK(watcher.says(task) == "healthy");
  driver.advance(20);
  driver.marathon.record_result(job, "no answer", driver.now);
  watcher.hear_events();
  CHECK(watcher.says(task) == "unhealthy");

  driver.marathon.discard_results(driver.now);
  watcher.hear_all(true);
  CHECK(watcher.says(task) == "unhealthy");
  CHECK(watcher.says(old) == "nothing");
  driver.advance(5);
  driver.marathon.record_result(job, std::nullopt, driver.now);
  watcher.hear_events();
  CHECK(watcher.says(task) == "healthy");

  driver.update(task, dev::MesosState::killed);
  watcher.hear_events();
  CHECK(watcher.says(task) == "nothing");
}

TEST_CASE("in an hour of restarts and lost events no instance goes out whose checks pass") {
  muster::testing::for_each_seed(3, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Hour hour{seed};
    for (int i = 0; i < 3600; ++i) hour.second();
  });
}
