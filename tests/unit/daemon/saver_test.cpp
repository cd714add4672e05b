#include "daemon/state/saver.hpp"

#include <future>
#include <memory>
#include <utility>
#include <vector>

#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/thread_pool.hpp>
#include <boost/system/errc.hpp>
#include <doctest/doctest.h>
#include <prometheus/registry.h>

#include "base/io/task_group.hpp"

namespace muster::daemon {
namespace {

namespace asio = boost::asio;

/// A saver whose disk answers when it is told to.
class Desk {
 public:
  Desk() { tasks_.spawn(saver_.run()); }
  ~Desk() {
    while (answered_ < disk_answers_.size()) answer();
    stop();
    context_.run();
    disk_.join();
  }
  void change() { saver_.changed(); }
  void set_ready(bool ready) { ready_ = ready; }
  void omit_data_until_shutdown() { omits_data_ = true; }
  /// All that is due, again and again; with no delay a save would be.
  void go_on() {
    for (int i = 0; i < 100; ++i) context_.poll();
  }
  void answer(Result<std::size_t> how = std::size_t{0}) {
    disk_answers_.at(answered_++)->set_value(how);
  }
  void stop() {
    asio::post(context_, [this] { tasks_.stop(); });
  }
  void run_until_begun(std::size_t saves) {
    run_until([&] { return begun() >= saves; });
  }
  void run_until_told() {
    run_until([this] { return !errors_.empty(); });
  }
  void run_until_saved() {
    run_until([this] { return unsaved_since() == 0; });
  }
  std::size_t begun() const { return disk_answers_.size(); }
  const std::vector<ErrorCode>& errors() const { return errors_; }
  double unsaved_since() const { return registry_.Collect().at(0).metric.at(0).gauge.value; }

 private:
  /// Runs handlers until `done` returns true. Fails the test after one minute.
  template <class Condition>
  void run_until(Condition done) {
    const TimePoint deadline = Clock::now() + std::chrono::minutes{1};
    while (!done() && Clock::now() < deadline) context_.run_one_for(Duration{10});
    REQUIRE(done());
  }

  Saver::Save begin(bool is_final) {
    auto answer = std::make_shared<std::promise<Result<std::size_t>>>();
    disk_answers_.push_back(answer);
    return {[slices = 3]() mutable { return --slices == 0; },
            [answer] { return answer->get_future().get(); }, omits_data_ && !is_final};
  }

  asio::io_context context_{1};
  asio::thread_pool disk_{1};
  prometheus::Registry registry_;
  std::vector<std::shared_ptr<std::promise<Result<std::size_t>>>> disk_answers_;
  std::size_t answered_ = 0;
  std::vector<ErrorCode> errors_;
  bool ready_ = true;
  bool omits_data_ = false;
  Saver saver_{context_.get_executor(),
               disk_.get_executor(),
               Duration{0},
               1,
               registry_,
               [this](bool is_final) { return begin(is_final); },
               [this] { return ready_; },
               [this](const ErrorCode& e) { errors_.push_back(e); }};
  TaskGroup tasks_{context_.get_executor()};
};

TEST_CASE("saver: while the disk hangs nothing piles up, and then one save has all that changed") {
  Desk desk;
  CHECK(desk.unsaved_since() == 0);
  desk.change();
  desk.run_until_begun(1);
  for (int i = 0; i < 10; ++i) {
    desk.change();
    desk.go_on();
  }
  CHECK(desk.begun() == 1);
  CHECK(desk.unsaved_since() > 0);
  desk.answer();
  desk.run_until_begun(2);
  desk.answer();
  desk.run_until_saved();
  CHECK(desk.begun() == 2);
}

TEST_CASE("saver: what has changed at the end is saved, behind what the disk still has to do") {
  Desk desk;
  desk.change();
  desk.run_until_begun(1);
  desk.change();
  desk.stop();
  desk.run_until_begun(2);
  desk.go_on();
  CHECK(desk.begun() == 2);
}

TEST_CASE("saver: a save waits until all is there, but for the last one") {
  Desk desk;
  desk.set_ready(false);
  desk.change();
  desk.go_on();
  CHECK(desk.begun() == 0);
  SUBCASE("then it begins, though nothing more has changed") {
    desk.set_ready(true);
  }
  SUBCASE("the end does not wait") {
    desk.stop();
  }
  desk.run_until_begun(1);
  CHECK(desk.begun() == 1);
}

TEST_CASE("saver: a large state that changes all the time is not written all the time") {
  Desk desk;
  desk.change();
  desk.run_until_begun(1);
  desk.answer(std::size_t{100'000'000});
  desk.run_until_saved();
  desk.change();
  desk.go_on();
  CHECK(desk.begun() == 1);
  desk.stop();  // the end waits for nothing
  desk.run_until_begun(2);
  CHECK(Saver::rest_after(50'000) < Duration{1'000});  // what a small cluster has: as before
  CHECK(Saver::rest_after(2'300'000) == Duration{23'000});
  CHECK(Saver::rest_after(1'000'000'000) * 3 / 2 <= std::chrono::minutes{5});  // with all jitter
}

TEST_CASE("saver: the state of 100,000 changing tasks causes under 10 GB of writes per day") {
  constexpr std::size_t kStateBytes = 20'000'000;
  const auto saves = std::chrono::hours{24} / Saver::rest_after(kStateBytes);
  CHECK(static_cast<std::size_t>(saves) * kStateBytes < 10'000'000'000);
}

TEST_CASE("saver: a partial save is followed by one final save, even if nothing has changed") {
  Desk desk;
  desk.omit_data_until_shutdown();
  desk.change();
  desk.run_until_begun(1);
  desk.answer();
  desk.run_until_saved();
  desk.go_on();
  CHECK(desk.begun() == 1);
  desk.stop();
  desk.run_until_begun(2);
  desk.go_on();
  CHECK(desk.begun() == 2);
}

TEST_CASE("saver: a disk that refuses is told of, and asked again though nothing more changes") {
  Desk desk;
  desk.change();
  desk.run_until_begun(1);
  desk.answer(make_error_code(boost::system::errc::no_space_on_device));
  desk.run_until_told();
  desk.go_on();
  CHECK(desk.errors().size() == 1);
  CHECK(desk.unsaved_since() > 0);
  CHECK(desk.begun() == 1);  // not at once: a full disk is full for a while
  desk.stop();
  desk.run_until_begun(2);
}

}  // namespace
}  // namespace muster::daemon
