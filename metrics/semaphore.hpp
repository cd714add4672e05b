#pragma once

#include <cstddef>
#include <memory>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/experimental/channel.hpp>

#include "base/io/token.hpp"
#include "base/result.hpp"

namespace muster::metrics {

/// Admits a limited number of coroutines of one thread, in the order of their arrival.
class Semaphore {
  struct Release {
    void operator()(Semaphore* semaphore) const {
      --semaphore->users_;
      semaphore->permits_.try_receive([](ErrorCode) {});
    }
  };

 public:
  using Permit = std::unique_ptr<Semaphore, Release>;

  Semaphore(const boost::asio::any_io_executor& executor, std::size_t permits)
      : permits_{executor, permits} {}

  /// Returns null if the caller is canceled.
  boost::asio::awaitable<Permit> acquire() {
    // Only a server that stops cancels its callers, so their count no longer matters.
    ++users_;
    if (permits_.try_send(ErrorCode{})) co_return Permit{this};
    const auto [canceled] = co_await permits_.async_send(ErrorCode{}, kToken);
    co_return Permit{canceled ? nullptr : this};
  }
  /// Counts the coroutines that hold a permit or wait for one.
  std::size_t users() const noexcept { return users_; }

 private:
  boost::asio::experimental::channel<void(ErrorCode)> permits_;
  std::size_t users_ = 0;
};

}  // namespace muster::metrics
