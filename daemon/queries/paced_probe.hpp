#pragma once

#include <algorithm>
#include <deque>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/steady_timer.hpp>

#include "base/io/either.hpp"
#include "base/io/exceptions.hpp"
#include "base/io/token.hpp"
#include "base/time.hpp"

namespace muster::daemon {

/// Limits the rate of a probe without reusing its results. A request waits for the next start, and
/// shares that probe with the other waiting requests that have the same argument. The callers limit
/// the number of requests. Control thread only.
template <class Outcome>
class PacedProbe {
 public:
  using Done = std::function<void(Outcome)>;
  using Probe = std::function<void(const std::string& argument, Done)>;

  /// Probes start at least `interval` apart. They overlap if one takes longer.
  PacedProbe(const boost::asio::any_io_executor& control, Duration interval, Probe probe)
      : wakeup_{control, TimePoint::max()}, interval_{interval}, probe_{std::move(probe)} {}

  void request(const std::string& argument, Done done) {
    auto batch = std::ranges::find(queue_, argument, &Batch::argument);
    if (batch == queue_.end()) batch = queue_.insert(batch, Batch{argument, {}});
    batch->waiting.push_back(std::move(done));
    wakeup_.cancel();
  }

  /// Starts the requested probes until it is cancelled. Waiting requests then get no result.
  boost::asio::awaitable<void> run() {
    for (;;) {
      while (queue_.empty()) co_await wakeup_.async_wait(kToken);
      co_await leave_if_cancelled();
      start_next();
      co_await sleep_for(interval_);
    }
  }

 private:
  struct Batch {
    std::string argument;
    std::vector<Done> waiting;
  };

  void start_next() {
    Batch batch = std::move(queue_.front());
    queue_.pop_front();
    run_isolated("a probe", [&] {
      probe_(batch.argument, [waiting = std::move(batch.waiting)](const Outcome& outcome) {
        for (const Done& done : waiting) done(outcome);
      });
    });
  }

  boost::asio::steady_timer wakeup_;
  Duration interval_;
  Probe probe_;
  std::deque<Batch> queue_;
};

}  // namespace muster::daemon
