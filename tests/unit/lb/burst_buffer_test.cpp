#include "lb/core/burst_buffer.hpp"

#include <cstddef>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "lb/core/vip_table.hpp"
#include "tests/support/lb_samples.hpp"

namespace muster::lb {
namespace {

using namespace testing;

constexpr std::size_t kMaxBuffered = 500;
constexpr Duration kUpdateTime{4};
constexpr Duration kDelay = kUpdateTime * BurstBuffer::kDelayFactor;

/// Drives a BurstBuffer as the Balancer does, on a simulated clock. One VIP is large.
class BurstScene {
 public:
  BurstScene() {
    std::vector<Change<Task>> tasks;
    while (tasks.size() <= BurstBuffer::kLargeVipBackends) tasks.push_back(new_task({large}));
    apply(delta_with(std::move(tasks)));
    updates = 0;
  }

  static ClusterDelta delta_with(std::vector<Change<Task>> tasks) {
    ClusterDelta delta;
    delta.complete = true;
    delta.tasks = std::move(tasks);
    return delta;
  }
  Change<Task> new_task(std::vector<VipLabel> labels) {
    const std::string number = std::to_string(++tasks_);
    return added(task(number, std::move(labels), {"192.168.0.1:" + number}));
  }
  void add_task(std::vector<VipLabel> labels) { apply(delta_with({new_task(std::move(labels))})); }
  void apply(const ClusterDelta& delta) {
    if (buffer.must_flush_before(delta, now)) flush();
    const std::optional<ClusterDelta> others = buffer.add(delta, now);
    if (!others || !others->empty()) update(others.value_or(delta));
  }
  void flush() { update(buffer.take()); }
  void start_burst() {
    for (int i = 0; i <= BurstBuffer::kImmediateUpdates; ++i) add_task({large});
    REQUIRE(buffer.deadline());
  }

  const VipLabel large = literal("10.1.0.1", 80);
  const VipLabel small = literal("10.1.0.2", 80);
  VipTable table;
  BurstBuffer buffer{table, kMaxBuffered};
  TimePoint now = TimePoint{} + std::chrono::hours{1};
  Duration update_time = kUpdateTime;
  int updates = 0;

 private:
  void update(const ClusterDelta& delta) {
    table.apply(delta);
    ++updates;
    buffer.record_update(now, now + update_time);
    now += update_time;
  }

  int tasks_ = 0;
};

TEST_CASE_FIXTURE(BurstScene, "bursts: changes that leave the thread mostly idle never wait") {
  for (int i = 0; i < 50; ++i) {
    now += kUpdateTime + Duration{1};
    for (int event = 0; event < BurstBuffer::kImmediateUpdates; ++event) add_task({large});
    CHECK_FALSE(buffer.deadline());
  }
}

TEST_CASE_FIXTURE(BurstScene, "bursts: the changes of a small VIP never wait") {
  for (std::size_t i = 0; i < BurstBuffer::kLargeVipBackends; ++i) {
    add_task({small});
    CHECK_FALSE(buffer.deadline());
  }
}

TEST_CASE_FIXTURE(BurstScene, "bursts: a steady stream shares updates, and cannot postpone them") {
  start_burst();
  for (int i = 0; i < 1000; ++i) {
    now += std::chrono::microseconds{100};
    add_task({large});
    REQUIRE(buffer.deadline());
    REQUIRE(*buffer.deadline() == buffer.buffered_since() + kDelay);
    REQUIRE(now < *buffer.deadline());
  }
  CHECK(updates == BurstBuffer::kImmediateUpdates + 6);  // 100 ms, with one update every 16 ms
}

TEST_CASE_FIXTURE(BurstScene, "bursts: the delay and the number of buffered changes are limited") {
  update_time = std::chrono::seconds{5};
  start_burst();
  CHECK(buffer.deadline() == now + BurstBuffer::kMaxDelay);
  const std::size_t before = table.count_backends(large);
  for (std::size_t i = 0; i < kMaxBuffered; ++i) add_task({large});
  CHECK(table.count_backends(large) == before + kMaxBuffered);
}

TEST_CASE_FIXTURE(BurstScene, "bursts: the first change after a burst does not wait") {
  start_burst();
  add_task({large});
  flush();
  now += kDelay + Duration{1};
  add_task({large});
  CHECK_FALSE(buffer.deadline());
}

TEST_CASE_FIXTURE(BurstScene, "bursts: another VIP's change overtakes, even from the same delta") {
  start_burst();
  const std::size_t before = table.count_backends(large);
  apply(delta_with({new_task({large}), new_task({small})}));
  CHECK(table.count_backends(small) == 1);
  CHECK(table.count_backends(large) == before);
}

TEST_CASE_FIXTURE(BurstScene, "bursts: the changes of a small VIP keep their order") {
  const Change<Task> old_task = new_task({small});
  apply(delta_with({old_task}));
  start_burst();
  add_task({large, small});
  apply(delta_with({{old_task.after, nullptr}}));
  CHECK(table.count_backends(small) == 1);  // not removed before its successor is there
  flush();
  CHECK(table.count_backends(small) == 1);
}

TEST_CASE_FIXTURE(BurstScene, "bursts: any other kind of change applies the earlier ones first") {
  start_burst();
  const std::size_t before = table.count_backends(large);
  ClusterDelta delta = delta_with({new_task({large})});
  SUBCASE("a VIP address") {
    delta.vips = {added(allocation("web", "11.0.0.1"))};
  }
  SUBCASE("a Mesos agent") {
    delta.agents = {added(Agent{.id = AgentId{"b"}, .hostname = "b", .addresses = {}, .port = {}})};
  }
  SUBCASE("the completeness of the state") {
    delta.complete = false;
  }
  apply(delta);
  CHECK_FALSE(buffer.deadline());
  CHECK(table.count_backends(large) == before + 2);
}

}  // namespace
}  // namespace muster::lb
