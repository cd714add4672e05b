#pragma once

#include <chrono>
#include <cstddef>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/cluster_delta.hpp"
#include "base/endpoint.hpp"
#include "base/task.hpp"
#include "base/time.hpp"

namespace muster::lb {

/// A TCP endpoint of a task that has left the view, or was lost and replaced.
struct DepartedEndpoint {
  Endpoint endpoint;
  std::shared_ptr<const Task> task;
};
using DepartedEndpoints = std::vector<DepartedEndpoint>;

std::set<Endpoint> endpoint_set(const DepartedEndpoints& departed);

/// Remembers the tasks that Mesos has ended or lost, for as long as clients may hang on them, and
/// schedules the rounds that check their connections. Sans-I/O and single-threaded.
class DepartedTasks {
 public:
  static constexpr std::size_t kMaxTasks = 10'000;  // further departures are ignored
  /// The connections of a task that ends normally close within this time.
  static constexpr Duration kFirstDelay{1000};
  static constexpr Duration kInterval{10'000};
  /// Applies once nothing has happened for kSlowAfter, as when the tasks' app was deleted.
  static constexpr Duration kSlowInterval{60'000};
  static constexpr Duration kSlowAfter = std::chrono::minutes{10};
  static constexpr Duration kLifetime = std::chrono::hours{24};
  /// Rounds are at least this many times their CPU time apart, which keeps them below 2% of a core.
  static constexpr int kCostFactor = 60;
  static constexpr unsigned kMaxAttempts = 3;

  using Tasks = std::vector<std::shared_ptr<const Task>>;

  /// Returns true if a task has departed whose host is down.
  bool record(const ClusterDelta& delta, TimePoint now);
  /// Forgets the departure of a task that is in the view, unless it was replaced.
  void record_presence(const Task& task, TimePoint now);

  /// Returns the tasks that a restart must not forget: their host was down when they departed, or a
  /// round has found connections to them.
  Tasks worth_saving() const;
  void mark_connected(const DepartedEndpoint& departed);
  /// Adds a task that an earlier run has saved.
  void restore(std::shared_ptr<const Task> task, TimePoint now) { add(std::move(task), true, now); }

  /// Returns TimePoint::max() while there is nothing to check.
  TimePoint next_round() const;
  /// Returns the endpoints to check, with the waiting ones last. `node` has this node's addresses.
  DepartedEndpoints begin_round(std::span<const IpAddress> node, TimePoint now);
  /// Adds to the CPU time of the current round.
  void add_cost(std::chrono::nanoseconds cost) { round_cost_ += cost; }

  /// Returns false if the endpoint was forgotten, or its task has returned.
  bool contains(const DepartedEndpoint& departed) const;
  void forget(const DepartedEndpoint& departed);
  /// Marks the endpoint as waiting until a task of its app or VIP begins to serve. Returns false if
  /// it was already waiting, in which case a search of the view would find nothing new.
  bool start_waiting(const DepartedEndpoint& departed);
  /// Records whether the endpoint has refused a probe. Returns true if it has begun to refuse.
  bool record_refusal(const DepartedEndpoint& departed, bool has_refused);
  /// Makes the next round repeat an inconclusive check. After kMaxAttempts, it forgets the endpoint
  /// instead and returns false.
  bool retry(const DepartedEndpoint& departed);

 private:
  struct Progress {
    bool is_waiting = false;
    bool is_refusing = false;
    unsigned attempts = 0;
  };
  struct Entry {
    std::shared_ptr<const Task> task;
    TimePoint departed_at;
    std::map<Endpoint, Progress> endpoints;  // empty until the task's first round
    bool is_worth_saving = false;
  };

  void add(std::shared_ptr<const Task> task, bool is_worth_saving, TimePoint now);
  Progress* find(const DepartedEndpoint& departed);
  void end_waiting_for(const Task& serving, TimePoint now);

  /// The key includes the agent, because some schedulers reuse a task's ID for its replacement.
  std::map<std::pair<TaskKey, AgentId>, Entry> tasks_;
  std::set<std::string> awaited_services_;
  TimePoint first_departure_{};
  TimePoint last_event_{};
  std::optional<TimePoint> round_start_;
  std::chrono::nanoseconds round_cost_{};
};

/// Decides which endpoints' clients would gain from a reset, because another task can serve them.
class Alternatives {
 public:
  /// `node` holds the addresses of this node, and must outlive this object.
  Alternatives(const DepartedEndpoints& candidates, std::span<const IpAddress> node);

  /// Call this for every task of the view, in any order.
  void add(const Task& task);
  /// Returns true if the candidate's app or VIP has a serving task, and no task uses its endpoint.
  bool allow_reset(const DepartedEndpoint& candidate) const;

 private:
  std::span<const IpAddress> node_;
  std::set<Endpoint> unused_;
  std::set<std::string> unserved_;
};

}  // namespace muster::lb
