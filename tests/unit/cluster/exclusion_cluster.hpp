#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "cluster/core/cluster.hpp"
#include "cluster/core/start_times.hpp"
#include "samples.hpp"

/// Shared by the tests of replaced and drained tasks.
namespace muster::testing {

inline IpAddress host_address(int number) {
  return ip("10.0.1." + std::to_string(number));
}

inline Agent numbered_agent(int number) {
  const std::string id = "a" + std::to_string(number);
  return {AgentId{id}, id, {host_address(number)}, port(5051)};
}

/// A running task of the app `web`. A positive `started_ms` gives it MUSTER_SINGLE.
inline Task task_on(int agent, const std::string& id, std::int64_t started_ms = 0) {
  Task task = make_task(id, "a" + std::to_string(agent));
  task.ports[0].endpoints = {{host_address(agent), port(31000)}};
  task.single = started_ms > 0;
  task.started_ms = started_ms;
  return task;
}

/// The cluster state of one daemon. All hosts are alive, and Mesos agents 1 to `agents` exist.
class TestNode {
 public:
  explicit TestNode(bool replicated = false, int agents = 3)
      : cluster{cluster::ClusterOptions{
            .hold_down = {},
            .vips = {},
            .replicated = replicated,
            .on_observation =
                [this](const Observation& observation) {
                  start_times.begin(observation, std::chrono::system_clock::to_time_t(wall()));
                },
            .on_task = [this](const Task& task) { return start_times.report(task); }}},
        agents_{agents} {
    for (int number = 1; number <= agents; ++number) set_host(number, MemberStatus::alive);
  }

  void set_host(int number, MemberStatus status) {
    Member member;
    member.id = NodeId{"n" + std::to_string(number)};
    member.status = status;
    member.endpoints = {{host_address(number), port(61420)}};
    record_eligible(cluster.set_members({&member, 1}, now));
  }
  /// Observes a snapshot, one record at a time, that omits the `unreachable` agents.
  void snapshot(std::vector<Task> tasks, const std::set<int>& unreachable = {}) {
    auto state = std::make_shared<Observation>();
    state->snapshot = true;
    state->frameworks = {make_framework("f1")};
    for (int number = 1; number <= agents_; ++number) {
      if (!unreachable.contains(number)) state->agents.push_back(numbered_agent(number));
    }
    state->tasks = std::move(tasks);
    record_eligible(cluster.begin(std::move(state), now, wall()));
    while (cluster.busy()) record_eligible(cluster.advance(1, now, wall()));
  }
  void update(const Task& task) {
    Observation event;
    event.tasks = {task};
    record_eligible(cluster.observe(event, now, wall()));
  }
  void agent_returns(int number, const Task& task) {
    Observation event;
    event.agents = {numbered_agent(number)};
    event.tasks = {task};
    record_eligible(cluster.observe(event, now, wall()));
  }
  void end(const Task& task, GoneReason reason = GoneReason::terminal) {
    record_eligible(cluster.observe(gone(task.id.str(), reason), now, wall()));
  }
  bool drain(const std::string& id, bool drained = true) {
    const auto delta = cluster.set_drained(key(id), drained, now, wall());
    if (delta) record_eligible(*delta);
    return delta.has_value();
  }
  void restore_from(const TestNode& other) {
    const auto delta = cluster.restore(other.cluster.save(), now, wall(),
                                       [this](const ClusterDelta& part) { record_eligible(part); });
    REQUIRE(delta.has_value());
  }
  void receive(const std::vector<cluster::RecordWrite>& writes) {
    record_eligible(cluster.replicate(writes, now));
  }
  void pass(Duration time) {
    const TimePoint until = now + time;
    for (auto due = cluster.next_deadline(); due && *due <= until; due = cluster.next_deadline()) {
      now = std::max(now, *due);
      cluster.take_wants_snapshot(now);  // An unanswered request stays due.
      record_eligible(cluster.on_timer(now, wall()));
    }
    now = until;
  }

  /// Returns "serving", "last resort", "gone" or the task's exclusion.
  std::string state_of(const Task& task) const {
    const auto found = cluster.view().task(key_of(task));
    if (found == nullptr) return "gone";
    if (found->exclusion != Exclusion::none) return std::string{to_string(found->exclusion)};
    return found->host_down ? "last resort" : "serving";
  }
  /// Records which tasks a delta leaves eligible for connections.
  void record_eligible(const ClusterDelta& delta) {
    for (const Change<Task>& change : delta.tasks) {
      if (change.after && backend_weight(*change.after).value_or(0) > 0) {
        ever_eligible.insert(change.after->id.str());
      }
    }
  }

  cluster::StartTimes start_times;
  cluster::Cluster cluster;
  TimePoint now{std::chrono::seconds{1000}};
  Duration clock_error{0};
  std::set<std::string> ever_eligible;

 private:
  cluster::Cluster::WallTime wall() const {
    return cluster::Cluster::WallTime{std::chrono::seconds{1'700'000'000}} +
           now.time_since_epoch() + clock_error;
  }

  int agents_;
};

}  // namespace muster::testing
