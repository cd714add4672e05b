#include "base/io/periodic.hpp"

#include "base/io/either.hpp"

namespace muster {

boost::asio::awaitable<void> run_periodically(
    Duration period, FirstRun first, std::function<void()> work,
    std::function<boost::asio::awaitable<void>()> async_work) {
  if (first == FirstRun::after_period) co_await sleep_for(period);
  for (;;) {
    co_await leave_if_cancelled();
    if (work) {
      work();
    } else {
      co_await async_work();
    }
    co_await sleep_for(period);
  }
}

}  // namespace muster
