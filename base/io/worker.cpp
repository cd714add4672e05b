#include "base/io/worker.hpp"

#include <exception>
#include <mutex>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/associated_executor.hpp>
#include <boost/asio/async_result.hpp>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/this_coro.hpp>

#include "base/io/either.hpp"

namespace muster {
namespace asio = boost::asio;
namespace {

/// Wakes a waiting coroutine from another thread, unless the coroutine has stopped waiting.
class Wakeup : public std::enable_shared_from_this<Wakeup> {
 public:
  explicit Wakeup(asio::steady_timer& timer) : timer_{&timer} {}

  /// Worker thread.
  void notify() {
    const std::scoped_lock lock{mutex_};
    if (timer_ == nullptr) return;  // the executor may no longer exist
    asio::post(timer_->get_executor(), [self = shared_from_this()] {
      if (self->timer_ != nullptr) self->timer_->cancel();
    });
  }

  /// The coroutine's thread.
  void detach() {
    const std::scoped_lock lock{mutex_};
    timer_ = nullptr;
  }

 private:
  std::mutex mutex_;
  asio::steady_timer* timer_;
};

struct DetachWakeup {
  void operator()(Wakeup* wakeup) const { wakeup->detach(); }
};

}  // namespace

asio::awaitable<void> run_on_worker(asio::thread_pool& workers, std::function<void()> job) {
  std::exception_ptr failure;
  auto initiate = [&workers, &job, &failure](auto handler) {
    auto guard = asio::make_work_guard(asio::get_associated_executor(handler));
    asio::post(workers,
               [&job, &failure, handler = std::move(handler), guard = std::move(guard)]() mutable {
                 try {
                   job();
                 } catch (...) {
                   failure = std::current_exception();
                 }
                 asio::post(guard.get_executor(), std::move(handler));
                 guard.reset();
               });
  };
  co_await asio::async_initiate<const asio::use_awaitable_t<>&, void()>(initiate,
                                                                        asio::use_awaitable);
  // The caller's task group decides whether this bug ends one request or the process.
  if (failure) std::rethrow_exception(failure);
}

asio::awaitable<void> run_abandonable(asio::thread_pool& workers, std::function<void()> job) {
  asio::steady_timer timer{co_await asio::this_coro::executor,
                           asio::steady_timer::time_point::max()};
  const auto wakeup = std::make_shared<Wakeup>(timer);
  const std::unique_ptr<Wakeup, DetachWakeup> detach_on_exit{wakeup.get()};
  asio::post(workers, [job = std::move(job), wakeup] {
    job();
    wakeup->notify();
  });
  // The timer never expires: either notify() or the caller's cancellation ends this wait.
  co_await timer.async_wait(asio::as_tuple(asio::use_awaitable));
  co_await leave_if_cancelled();
}

}  // namespace muster
