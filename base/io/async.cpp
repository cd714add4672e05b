#include "base/io/async.hpp"

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/asio/experimental/parallel_group.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/asio/use_awaitable.hpp>

#include "base/io/exceptions.hpp"

namespace muster {

boost::asio::awaitable<bool> finishes_within(boost::asio::awaitable<void> operation,
                                             Duration limit) {
  namespace asio = boost::asio;
  const auto executor = co_await asio::this_coro::executor;
  asio::steady_timer deadline{executor, limit};
  // The || of awaitable_operators waits for a success, so it would report an exception in
  // `operation` as a timeout.
  auto [order, failure, timer_error] =
      co_await asio::experimental::make_parallel_group(
          asio::co_spawn(executor, std::move(operation), asio::deferred),
          deadline.async_wait(asio::deferred))
          .async_wait(asio::experimental::wait_for_one{}, asio::use_awaitable);
  if (order[0] == 1 && !timer_error && !is_unexpected(failure)) co_return false;
  if (failure) std::rethrow_exception(failure);
  co_return true;
}

}  // namespace muster
