#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <list>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/thread_pool.hpp>

#include "base/io/cpu_time.hpp"
#include "base/io/named_pool.hpp"
#include "base/io/worker.hpp"
#include "base/time.hpp"
#include "metrics/instruments.hpp"

namespace muster::daemon {

/// A change on the host that can make a check run before its period ends.
enum class HostEvent : std::uint8_t {
  link,
  address,
  firewall,  // another program's nftables rules; reported only while the load balancer runs
  gate,      // `muster status --wait` needs a current result; see HostChecks::refresh()
};

/// The period of a check that runs only after an event or CheckRun::repeat_in(). It has no metrics.
inline constexpr Duration kOnDemand{0};

struct CheckSchedule {
  std::string name;  // the label `check` of the metrics
  Duration period;   // the pause between runs, unless the CPU limit needs a longer one
  std::vector<HostEvent> wake_on = {};
};

/// One run of a check. It adds up the CPU time of the run's work.
class CheckRun {
 public:
  explicit CheckRun(boost::asio::thread_pool& thread, bool is_for_gate = false)
      : thread_{thread}, is_for_gate_{is_for_gate} {}

  /// Returns true if `muster status --wait` has requested this run.
  bool is_for_gate() const noexcept { return is_for_gate_; }

  /// Runs `work` on the thread that all checks share. It must own everything that it uses.
  template <class R, class Work>
  boost::asio::awaitable<R> on_thread(Work work) {
    return on_thread<R>(thread_, std::move(work));
  }

  /// Like the above, for work that can hang and would delay the other checks.
  template <class R, class Work>
  boost::asio::awaitable<R> on_thread(boost::asio::thread_pool& thread, Work work) {
    using Timed = std::pair<R, std::chrono::nanoseconds>;
    auto timed = [work = std::move(work)]() mutable {
      const auto before = thread_cpu_time();
      R result = work();
      return Timed{std::move(result), thread_cpu_time() - before};
    };
    auto running = on_worker_abandonable<Timed>(thread, std::move(timed));
    Timed done = co_await std::move(running);
    cpu_time_ += done.second;
    co_return std::move(done.first);
  }

  /// Runs `work` immediately on the control thread, for short work that must not wait.
  void run_here(const std::function<void()>& work);

  /// Records that the check could not observe the host. Finding a fault is not a failure.
  void fail() noexcept { failed_ = true; }
  /// Replaces the period for the next pause, for example to confirm a fault soon.
  void repeat_in(Duration pause) noexcept { next_pause_ = pause; }

 private:
  friend class HostChecks;

  boost::asio::thread_pool& thread_;
  bool is_for_gate_;
  std::chrono::nanoseconds cpu_time_{};
  std::optional<Duration> next_pause_;
  bool failed_ = false;
};

/// Runs the daemon's periodic checks of the host, limits their CPU use and exports their metrics.
/// coalesced_deadline() rounds the pauses. Control thread only.
class HostChecks {
 public:
  /// Periodic runs of one check use at most one part in this many of a core.
  static constexpr int kPeriodicCostFactor = 1'000;
  /// The same for runs after an event or after CheckRun::repeat_in().
  static constexpr int kUrgentCostFactor = 50;

  /// refresh() must not wait for the CPU limit, so this interval between runs applies instead.
  static constexpr Duration kMinRefreshInterval{500};

  explicit HostChecks(prometheus::Registry& registry);

  /// Calls `check(CheckRun&)` immediately, and then on schedule until it is cancelled. `check`
  /// returns awaitable<void>, or void if all its work is short and must not wait for other checks.
  template <class Check>
  boost::asio::awaitable<void> repeat(CheckSchedule schedule, Check check) {
    if constexpr (std::is_void_v<std::invoke_result_t<Check&, CheckRun&>>) {
      return run_check(std::move(schedule), std::move(check), nullptr);
    } else {
      return run_check(std::move(schedule), nullptr, std::move(check));
    }
  }

  void notify(HostEvent event);
  /// Returns the names of the checks with HostEvent::gate whose latest result comes from a run that
  /// began before `since`, and makes them run again.
  std::vector<std::string> refresh(TimePoint since);
  /// Passes the kernel's link and address events to notify() until it is cancelled.
  boost::asio::awaitable<void> watch_kernel();
  /// Waits for the work of cancelled checks.
  void join() { thread_.join(); }

 private:
  struct Subscriber {
    CheckSchedule schedule;
    boost::asio::steady_timer pause;
    bool has_event = false;                      // since the start of the latest run
    bool needs_refresh = false;                  // likewise
    std::optional<TimePoint> latest_start = {};  // of any run
    std::optional<TimePoint> result_start = {};  // of a run that has ended
  };

  /// Waits until `due` or an event, but at least until `earliest`. refresh() ends both waits.
  static boost::asio::awaitable<void> wait_for_turn(Subscriber& self, TimePoint due,
                                                    TimePoint earliest);

  /// Exactly one of the two functions is set.
  boost::asio::awaitable<void> run_check(
      CheckSchedule schedule, std::function<void(CheckRun&)> check,
      std::function<boost::asio::awaitable<void>(CheckRun&)> async_check);

  std::list<Subscriber> subscribers_;  // one per check
  prometheus::Registry& registry_;
  metrics::GaugeFamily& last_success_ = metrics::gauge_family(
      registry_, "muster_host_check_last_success_timestamp_seconds",
      "Time at which a periodic host check last completed, in seconds since the Unix epoch");
  metrics::GaugeFamily& duration_ =
      metrics::gauge_family(registry_, "muster_host_check_duration_seconds",
                            "Duration of the latest run of a periodic host check");
  NamedPool thread_{"host-checks"};
};

}  // namespace muster::daemon
