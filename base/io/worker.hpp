#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <type_traits>
#include <utility>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/thread_pool.hpp>
#include <boost/asio/use_awaitable.hpp>

namespace muster {

/// The implementations of the two templates below.
boost::asio::awaitable<void> run_on_worker(boost::asio::thread_pool& workers,
                                           std::function<void()> job);
boost::asio::awaitable<void> run_abandonable(boost::asio::thread_pool& workers,
                                             std::function<void()> job);

/// Runs `work()` on a worker thread, and resumes on the caller's executor with the result.
///
/// The wait cannot be cancelled, so `work` may borrow from the caller. `work` must not throw, and
/// must finish in bounded time.
template <class R, class Work>
boost::asio::awaitable<R> on_worker(boost::asio::thread_pool& workers, Work work) {
  // The job moves `work` to the worker, which therefore also bears the cost of freeing it.
  if constexpr (std::is_void_v<R>) {
    auto running = run_on_worker(workers, [&work] { Work{std::move(work)}(); });
    co_await std::move(running);
  } else {
    std::optional<R> result;
    auto running = run_on_worker(workers, [&] { result.emplace(Work{std::move(work)}()); });
    co_await std::move(running);
    co_return std::move(*result);
  }
}

/// Like on_worker(), for work that can hang, such as disk access. Cancellation ends the wait
/// immediately. `work` still runs to completion and its result is discarded, so it must own
/// everything it uses. The caller's executor must be single-threaded.
template <class R, class Work>
boost::asio::awaitable<R> on_worker_abandonable(boost::asio::thread_pool& workers, Work work) {
  auto job = std::make_shared<Work>(std::move(work));
  if constexpr (std::is_void_v<R>) {
    auto running = run_abandonable(workers, [job] { (*job)(); });
    co_await std::move(running);
  } else {
    auto result = std::make_shared<std::optional<R>>();
    auto running = run_abandonable(workers, [job, result] { result->emplace((*job)()); });
    co_await std::move(running);
    co_return std::move(**result);
  }
}

}  // namespace muster
