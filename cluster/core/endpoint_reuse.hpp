#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "base/cluster_delta.hpp"
#include "base/time.hpp"
#include "cluster/core/table.hpp"

namespace muster::cluster {

/// Finds the unverified tasks whose endpoint Mesos has given to another task. Such a task has
/// ended, and its traffic would reach the other task.
///
/// A task is unverified if it is served although Mesos does not currently report it: it is held, a
/// last resort, or known only from the saved state. Only these tasks are indexed, so the index is
/// normally empty. A scan builds it and compares all other tasks with it, one slice at a time.
/// Afterwards, only changed tasks are compared.
class EndpointReuse {
 public:
  using IsUnverified = std::function<bool(const TaskKey&, const TaskRow&)>;

  /// A slice visits this many rows twice, in about 4 ms.
  static constexpr std::size_t kSliceRows = 1'000;
  /// The pause before a scan, for each row of the table. It limits scans to a tenth of a core.
  static constexpr std::chrono::microseconds kPausePerRow{20};

  EndpointReuse(const Table& table, IsUnverified is_unverified)
      : table_{table}, is_unverified_{std::move(is_unverified)} {}

  /// Schedules a scan. Call it when the set of unverified tasks has grown or has become empty.
  void request_scan(TimePoint now);
  /// Defers the next scan until a task starts. After a restart, most saved tasks are confirmed
  /// unchanged, and indexing them would be wasted.
  void scan_on_next_start() noexcept { scan_on_start_ = true; }
  /// Compares the changed tasks with the index.
  void note(const ClusterDelta& delta, TimePoint now);
  /// Runs one slice of the scan, if one is due.
  void scan(TimePoint now);
  std::optional<TimePoint> next_deadline() const noexcept { return due_; }
  /// Returns the tasks that have lost an endpoint since the last call.
  std::set<TaskKey> take_ended() { return std::exchange(ended_, {}); }

 private:
  enum class Pass : std::uint8_t { none, index, compare };
  using Socket = std::pair<Endpoint, Protocol>;

  static std::vector<Socket> sockets_of(const Task& task);
  bool is_unverified(const TaskKey& key) const;
  void visit(const TaskKey& key, const TaskRow& row);
  void compare(const Task& task);
  void finish_pass(TimePoint now);

  const Table& table_;
  IsUnverified is_unverified_;
  std::multimap<Socket, TaskKey> index_;  // may still list tasks that have been verified since
  std::set<TaskKey> ended_;
  Pass pass_ = Pass::none;
  TaskKey resume_at_;
  std::optional<TimePoint> due_;
  TimePoint last_scan_{};
  bool requested_ = false;  // since the current scan began
  bool scan_on_start_ = false;
};

}  // namespace muster::cluster
