#pragma once

#include <cstdint>
#include <functional>
#include <type_traits>
#include <utility>

#include <boost/asio/awaitable.hpp>

#include "base/time.hpp"

namespace muster {

enum class FirstRun : std::uint8_t { after_period, immediately };

/// Returns the time `delay` from now. From 500 ms on, it is rounded by up to 250 ms, so that the
/// periodic jobs of an idle process share their wakeups.
TimePoint coalesced_deadline(Duration delay);

/// The implementation of every(). Exactly one of the two functions is set.
boost::asio::awaitable<void> run_periodically(
    Duration period, FirstRun first, std::function<void()> work,
    std::function<boost::asio::awaitable<void>()> async_work);

/// Calls `work`, which returns void or awaitable<void>, until the coroutine is cancelled. `period`
/// is the pause between the end of one run and the start of the next, so runs never overlap.
/// coalesced_deadline() rounds that pause.
template <class Work>
boost::asio::awaitable<void> every(Duration period, Work work,
                                   FirstRun first = FirstRun::after_period) {
  if constexpr (std::is_void_v<std::invoke_result_t<Work&>>) {
    return run_periodically(period, first, std::move(work), nullptr);
  } else {
    return run_periodically(period, first, nullptr, std::move(work));
  }
}

}  // namespace muster
