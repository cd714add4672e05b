#include "base/io/periodic.hpp"

#include <boost/asio/steady_timer.hpp>
#include <boost/asio/this_coro.hpp>

#include "base/io/either.hpp"
#include "base/io/token.hpp"

namespace muster {

TimePoint coalesced_deadline(Duration delay) {
  using Tick = std::chrono::duration<std::int64_t, std::ratio<1, 2>>;
  // Each process has its own phase, so the daemons of a test cluster do not all run together.
  static const TimePoint origin = Clock::now();
  const TimePoint exact = Clock::now() + delay;
  return delay < Tick{1} ? exact : origin + std::chrono::round<Tick>(exact - origin);
}

boost::asio::awaitable<void> run_periodically(
    Duration period, FirstRun first, std::function<void()> work,
    std::function<boost::asio::awaitable<void>()> async_work) {
  if (first == FirstRun::after_period) co_await sleep_for(period);
  boost::asio::steady_timer timer{co_await boost::asio::this_coro::executor};
  for (;;) {
    co_await leave_if_cancelled();
    if (work) {
      work();
    } else {
      co_await async_work();
    }
    timer.expires_at(coalesced_deadline(period));
    co_await timer.async_wait(kToken);
  }
}

}  // namespace muster
