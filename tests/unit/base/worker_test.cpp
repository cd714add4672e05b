#include "base/io/worker.hpp"

#include <future>
#include <thread>

#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <doctest/doctest.h>

#include "base/io/periodic.hpp"
#include "base/io/task_group.hpp"

using namespace muster;
using namespace std::chrono_literals;
namespace asio = boost::asio;

namespace {

asio::awaitable<void> run_all_variants(asio::thread_pool& pool, int& sum) {
  const auto caller = std::this_thread::get_id();
  const auto make = [caller] {
    return std::make_unique<int>(std::this_thread::get_id() != caller ? 1 : 0);
  };
  const auto add = [&] { sum += *make(); };
  const auto first = co_await on_worker<std::unique_ptr<int>>(pool, make);
  const auto second = co_await on_worker_abandonable<std::unique_ptr<int>>(pool, make);
  co_await on_worker<void>(pool, add);
  co_await on_worker_abandonable<void>(pool, add);
  sum += *first + *second;
  CHECK(std::this_thread::get_id() == caller);
}

asio::awaitable<void> wait_for_job(asio::thread_pool& pool, std::function<int()> job, int& result) {
  result = co_await on_worker_abandonable<int>(pool, job);
}

}  // namespace

TEST_CASE("jobs run on a worker, and the caller resumes on its own thread") {
  asio::io_context context;
  asio::thread_pool pool{1};
  TaskGroup tasks{context.get_executor()};
  int sum = 0;
  tasks.spawn(run_all_variants(pool, sum));
  context.run();
  CHECK(sum == 4);
}

TEST_CASE("a hanging job does not block shutdown, and may outlive the caller's executor") {
  asio::thread_pool pool{1};
  std::promise<void> release;
  int result = 0;
  bool finished = false;
  {
    asio::io_context context;
    TaskGroup tasks{context.get_executor()};
    const auto hang = [&] {
      asio::post(context, [&tasks] { tasks.stop(); });
      release.get_future().wait();
      finished = true;
      return 1;
    };
    tasks.spawn(wait_for_job(pool, hang, result));
    context.run();
  }
  CHECK_FALSE(finished);
  release.set_value();
  pool.join();
  CHECK(finished);
  CHECK(result == 0);
}

TEST_CASE("long delays share their deadlines, and short ones stay exact") {
  const TimePoint start = Clock::now();
  const TimePoint deadline = coalesced_deadline(1s);
  CHECK(deadline >= start + 750ms);
  CHECK(deadline <= Clock::now() + 1250ms);
  CHECK((coalesced_deadline(5100ms) - deadline) % 500ms == 0ms);
  const TimePoint exact = coalesced_deadline(100ms);
  CHECK(exact >= start + 100ms);
  CHECK(exact <= Clock::now() + 100ms);
}

TEST_CASE("every repeats synchronous and asynchronous work until it is cancelled") {
  asio::io_context context;
  asio::thread_pool pool{1};
  TaskGroup tasks{context.get_executor()};
  int delayed = 0;
  int immediate = 0;
  int repeated = 0;
  tasks.spawn(every(1h, [&] { ++delayed; }));
  tasks.spawn(every(
      1h, [&] { ++immediate; }, FirstRun::immediately));
  tasks.spawn(every(1ms, [&] {
    if (repeated >= 3) asio::post(context, [&tasks] { tasks.stop(); });
    return on_worker<void>(pool, [&repeated] { ++repeated; });
  }));
  context.run();
  CHECK(delayed == 0);
  CHECK(immediate == 1);
  CHECK(repeated == 4);
}
