#pragma once

#include <chrono>
#include <memory>
#include <tuple>
#include <type_traits>
#include <utility>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/thread_pool.hpp>

#include "base/assert.hpp"
#include "base/io/cpu_time.hpp"
#include "base/time.hpp"

namespace muster {

/// Runs a function on a worker thread, and passes its result to a callback on the control thread.
/// At most one run is in progress. Coroutines use on_worker() instead.
///
/// The callback never runs after this object's destruction, so it may capture the owner's `this`.
/// The work is never interrupted, so it must own its data, unless the worker is joined before that
/// data is destroyed. A run does not keep the control thread's event loop running, so work that
/// hangs cannot block a shutdown. The worker must be joined before that event loop is destroyed.
///
/// Control thread only, except that any thread may destroy a job that is not running.
class BackgroundJob {
 public:
  /// The time that the work took, without its wait for the worker.
  struct Cost {
    std::chrono::nanoseconds cpu;
    std::chrono::nanoseconds elapsed;
  };

  explicit BackgroundJob(boost::asio::any_io_executor control) : control_{std::move(control)} {}
  BackgroundJob(const BackgroundJob&) = delete;
  BackgroundJob& operator=(const BackgroundJob&) = delete;

  /// Returns true from start() until the callback begins, so the callback may start the next run.
  bool is_running() const noexcept { return callback_ != nullptr; }

  /// Calls `work()` on `worker`, and then `done(result)` or `done(result, cost)` on the control
  /// thread. If `work` returns void, `done` has no `result` parameter. The job must not be running.
  ///
  /// The worker destroys `work` before `done` runs. The control thread destroys `done` and the
  /// result. An exception from `work` aborts the process.
  template <class Work, class Done>
  void start(boost::asio::thread_pool& worker, Work work, Done done) {
    MUSTER_ASSERT(!is_running());
    const auto callback = std::make_shared<Done>(std::move(done));
    callback_ = callback;
    boost::asio::post(worker, [this, control = control_, weak = std::weak_ptr{callback},
                               work = std::make_unique<Work>(std::move(work))]() mutable {
      const TimePoint started = Clock::now();
      const auto cpu_started = thread_cpu_time();
      auto result = call_as_tuple(*work);
      const Cost cost{thread_cpu_time() - cpu_started, Clock::now() - started};
      work.reset();
      boost::asio::post(control, [this, weak, result = std::move(result), cost]() mutable {
        // Only the job owns the callback, so `this` is valid if the callback still exists.
        if (const auto pending = weak.lock()) finish(*pending, std::move(result), cost);
      });
    });
  }

  /// Discards the callback of the current run, as the destructor does. The work still completes.
  void abandon() noexcept { callback_.reset(); }

 private:
  /// Returns a tuple of the result, which is empty for void.
  template <class Work>
  static auto call_as_tuple(Work& work) {
    if constexpr (std::is_void_v<std::invoke_result_t<Work&>>) {
      work();
      return std::tuple<>{};
    } else {
      return std::tuple<std::invoke_result_t<Work&>>{work()};
    }
  }

  template <class Done, class... Value>
  void finish(Done& done, std::tuple<Value...> result, const Cost& cost) {
    callback_.reset();
    if constexpr (std::is_invocable_v<Done&, Value..., const Cost&>) {
      std::apply([&](Value&... value) { done(std::move(value)..., cost); }, result);
    } else {
      std::apply(done, std::move(result));
    }
  }

  boost::asio::any_io_executor control_;
  std::shared_ptr<void> callback_;  // null unless a run is in progress
};

}  // namespace muster
