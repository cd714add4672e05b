#include "base/io/background_job.hpp"

#include <future>
#include <memory>
#include <thread>
#include <vector>

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <doctest/doctest.h>

using namespace muster;
using namespace std::chrono_literals;
namespace asio = boost::asio;

namespace {

/// The test's own thread is the control thread.
struct JobFixture {
  /// Waits until all work has finished, and then runs the callbacks.
  void finish_work() {
    worker.join();
    control.restart();
    control.run();
  }

  asio::io_context control;
  asio::thread_pool worker{1};
  std::unique_ptr<BackgroundJob> job = std::make_unique<BackgroundJob>(control.get_executor());
  const std::thread::id control_thread = std::this_thread::get_id();
};

/// Returns an object whose destruction stores the current thread in `thread`.
std::shared_ptr<void> record_destruction(std::thread::id& thread) {
  return {&thread, [](std::thread::id* id) { *id = std::this_thread::get_id(); }};
}

}  // namespace

TEST_CASE_FIXTURE(JobFixture, "a background job passes its result to the control thread") {
  int calls = 0;
  job->start(
      worker, [] { return std::make_unique<std::thread::id>(std::this_thread::get_id()); },
      [&](std::unique_ptr<std::thread::id> work_thread) {
        ++calls;
        CHECK(*work_thread != control_thread);
        CHECK(std::this_thread::get_id() == control_thread);
      });
  worker.join();
  CHECK(job->is_running());
  finish_work();
  CHECK(calls == 1);
  CHECK_FALSE(job->is_running());
}

TEST_CASE_FIXTURE(JobFixture, "a background job reports CPU time and elapsed time separately") {
  BackgroundJob::Cost reported{};
  const auto compute_and_sleep = [] {
    const auto until = thread_cpu_time() + 1ms;
    while (thread_cpu_time() < until) std::this_thread::yield();
    std::this_thread::sleep_for(20ms);
  };
  job->start(worker, compute_and_sleep, [&](BackgroundJob::Cost cost) { reported = cost; });
  finish_work();
  CHECK(reported.cpu >= 1ms);
  CHECK(reported.elapsed >= reported.cpu + 10ms);
}

TEST_CASE_FIXTURE(JobFixture, "a background job's callback may start a run, or destroy the job") {
  auto keep_running = asio::make_work_guard(control);
  std::vector<int> results;
  const auto second_done = [&](int result) {
    job.reset();
    results.push_back(result);
    keep_running.reset();
  };
  const auto first_done = [&](int result) {
    results.push_back(result);
    job->start(
        worker, [] { return 2; }, second_done);
  };
  job->start(
      worker, [] { return 1; }, first_done);
  control.run();
  CHECK(results == std::vector{1, 2});
}

TEST_CASE_FIXTURE(JobFixture, "destroying a background job during a run discards the callback") {
  std::promise<void> started;
  std::promise<void> release;
  std::thread::id work_destroyed_on;
  std::thread::id callback_destroyed_on;
  std::thread::id result_destroyed_on;
  bool was_called = false;
  job->start(
      worker,
      [&, probe = record_destruction(work_destroyed_on)] {
        started.set_value();
        release.get_future().wait();
        return record_destruction(result_destroyed_on);
      },
      [&, probe = record_destruction(callback_destroyed_on)](const std::shared_ptr<void>&) {
        was_called = true;
      });
  started.get_future().wait();
  SUBCASE("while the work runs") {
    control.run();  // returns, because hung work must not block a shutdown
    job.reset();
    release.set_value();
  }
  SUBCASE("while the result waits for the control thread") {
    release.set_value();
    worker.join();
    job.reset();
  }
  CHECK(callback_destroyed_on == control_thread);
  finish_work();
  CHECK_FALSE(was_called);
  CHECK(result_destroyed_on == control_thread);
  CHECK(work_destroyed_on != std::thread::id{});
  CHECK(work_destroyed_on != control_thread);
}

TEST_CASE_FIXTURE(JobFixture, "the result of an abandoned run does not complete the next run") {
  std::vector<int> results;
  const auto record = [&](int result) { results.push_back(result); };
  job->start(
      worker, [] { return 1; }, record);
  job->abandon();
  CHECK_FALSE(job->is_running());
  job->start(
      worker, [] { return 2; }, record);
  finish_work();
  CHECK(results == std::vector{2});
}

TEST_CASE_FIXTURE(JobFixture, "the worker may destroy an abandoned background job") {
  bool was_called = false;
  job->start(
      worker, [] {}, [&] { was_called = true; });
  job->abandon();
  asio::post(worker, [owned = std::move(job)]() mutable { owned.reset(); });
  finish_work();
  CHECK_FALSE(was_called);
}
