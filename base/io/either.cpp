#include "base/io/either.hpp"

#include <exception>
#include <utility>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/asio/experimental/parallel_group.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/asio/use_awaitable.hpp>

#include "base/io/exceptions.hpp"

namespace muster {
namespace asio = boost::asio;
namespace {

template <class Condition>
asio::awaitable<void> run_pair(asio::awaitable<void> one, asio::awaitable<void> other) {
  const auto executor = co_await asio::this_coro::executor;
  auto [order, first, second] = co_await asio::experimental::make_parallel_group(
                                    asio::co_spawn(executor, std::move(one), asio::deferred),
                                    asio::co_spawn(executor, std::move(other), asio::deferred))
                                    .async_wait(Condition{}, asio::use_awaitable);
  if (is_unexpected(first)) std::rethrow_exception(first);
  if (is_unexpected(second)) std::rethrow_exception(second);
}

}  // namespace

asio::awaitable<void> either(asio::awaitable<void> one, asio::awaitable<void> other) {
  return run_pair<asio::experimental::wait_for_one>(std::move(one), std::move(other));
}

asio::awaitable<void> both(asio::awaitable<void> one, asio::awaitable<void> other) {
  return run_pair<asio::experimental::wait_for_all>(std::move(one), std::move(other));
}

asio::awaitable<void> sleep_for(Duration time) {
  asio::steady_timer timer{co_await asio::this_coro::executor, time};
  co_await timer.async_wait(asio::as_tuple(asio::use_awaitable));
}

asio::awaitable<void> leave_if_cancelled() {
  // Never reached by a caller that has been cancelled: co_await itself throws there.
  co_return;
}

}  // namespace muster
