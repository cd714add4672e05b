#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/rng.hpp"
#include "base/time.hpp"
#include "tests/unit/edge/emulated_haproxy.hpp"

namespace muster::edge::sim {

using Files = std::map<std::string, std::string>;

/// `haproxy -c` rejects a text with this network.
inline constexpr std::string_view kInvalidNetwork = "172.30.0.0/16";
/// `haproxy -c` accepts a text with this network, but HAProxy cannot load it.
inline constexpr std::string_view kUnloadableNetwork = "172.31.0.0/16";

inline bool mentions(std::string_view text, std::string_view word) {
  return text.contains(word);
}

inline bool mentions(const Files& files, std::string_view word) {
  return std::ranges::any_of(files, [&](const auto& file) { return mentions(file.second, word); });
}

inline Duration random_delay(Rng& rng, std::uint64_t max_milliseconds) {
  return Duration{static_cast<Duration::rep>(rng.below(max_milliseconds))};
}

/// Models HAProxy's master process and the service manager that restarts it.
class HaproxyService {
 public:
  HaproxyService(const Files& disk, Rng& rng) : disk_{disk}, rng_{rng} {}

  void advance(TimePoint now) {
    if (!is_running_ && !load_ && now >= next_start_ && disk_.contains(std::string{kMainFile})) {
      load_ = {disk_, now + random_delay(rng_, 1'000)};
      has_listed_files_ = true;
    }
    if (!load_ || now < load_->end) return;
    Load load = *std::exchange(load_, std::nullopt);
    if (load.fails || mentions(load.files, kUnloadableNetwork)) {
      has_failed_ = true;
      if (is_running_) ++counts_.failed;
      next_start_ = now + kRestartDelay;
      return;
    }
    loaded_ = std::move(load.files);
    worker_.start(loaded_);
    is_running_ = true;
    ++pid_;
  }

  /// Returns false if the master process does not respond.
  bool reload(TimePoint now) {
    if (!counts()) return false;
    load_ = {
        disk_,
        now + random_delay(rng_, max_reload_milliseconds_) + std::exchange(extra_load_time_, {}),
        std::exchange(fails_next_reload_, false), rng_.chance(30)};
    has_listed_files_ = true;
    return true;
  }
  void crash(TimePoint now) {
    is_running_ = false;
    load_.reset();
    counts_ = {};
    next_start_ = now + random_delay(rng_, 4'000);
  }
  /// Like a crash, but without a restart.
  void stop() {
    crash({});
    next_start_ = TimePoint::max();
  }
  /// These two faults last for the rest of the simulation.
  void freeze_worker() { is_frozen_ = true; }
  void close_stats_socket() { is_stats_socket_closed_ = true; }
  void delay_next_reload(Duration time) { extra_load_time_ = time; }
  /// The next reload fails although its files are valid, for example for lack of memory.
  void fail_next_reload() { fails_next_reload_ = true; }

  bool is_running() const { return is_running_; }
  bool has_stats_socket() const { return is_running_ && !is_stats_socket_closed_; }
  bool responds() const {
    return has_stats_socket() && !is_frozen_ && !(load_ && load_->stalls_worker);
  }
  std::optional<ReloadCounts> counts() const {
    return is_running_ && !load_ ? std::optional{counts_} : std::nullopt;
  }
  bool consume_start_attempts() { return std::exchange(has_listed_files_, false); }
  /// Returns true if a start or reload has failed since the last call.
  bool consume_failures() { return std::exchange(has_failed_, false); }
  std::uint64_t pid() const { return pid_; }
  testing::EmulatedHaproxy& worker() { return worker_; }
  const Files& loaded() const { return loaded_; }

 private:
  static constexpr Duration kRestartDelay{2'000};

  struct Load {
    Files files;
    TimePoint end;
    bool fails = false;
    bool stalls_worker = false;
  };

  const Files& disk_;
  Rng& rng_;
  std::uint64_t max_reload_milliseconds_ = rng_.chance(50) ? 1'000 : 8'000;
  testing::EmulatedHaproxy worker_;
  Files loaded_;
  std::optional<Load> load_;
  ReloadCounts counts_;
  std::uint64_t pid_ = 0;
  TimePoint next_start_{};
  Duration extra_load_time_{};
  bool is_running_ = false;
  bool is_frozen_ = false;
  bool is_stats_socket_closed_ = false;
  bool fails_next_reload_ = false;
  bool has_failed_ = false;
  bool has_listed_files_ = false;
};

}  // namespace muster::edge::sim
