#pragma once

#include <chrono>
#include <cstddef>
#include <functional>
#include <map>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "api/diagnosis.hpp"
#include "base/time.hpp"
#include "cluster/core/records.hpp"

namespace muster::daemon {

/// A fact, and the node that has observed it.
struct SharedFact {
  NodeId source;
  api::AppFact fact;
  TimePoint as_of;  // the ages in `fact` refer to this time

  /// Returns the fact with its current ages. Without a count of failures, it describes a lasting
  /// condition, so `last_seconds` does not grow.
  api::AppFact at(TimePoint now) const;
};

/// Converts app facts to records and back. Deterministic; times are passed in.
///
/// The records are in their writer's shard of the kind `external`.
class FactRecords {
 public:
  using WallTime = std::chrono::system_clock::time_point;
  using NodeFilter = std::function<bool(const NodeId&)>;
  static constexpr std::size_t kMaxPerSource = 200;
  static constexpr std::size_t kMaxPerWriter = 2'000;  // including the facts that it relays

  explicit FactRecords(NodeId self) : self_{std::move(self)} {}

  /// Sets the facts that this node writes for `source`. Returns true if they have changed.
  bool replace(const NodeId& source, std::span<const api::AppFact> facts, TimePoint now);
  /// While writing is disabled, this node's shard has no facts.
  void set_writing(bool enabled);
  bool is_writing() const noexcept { return is_writing_; }
  std::vector<cluster::RecordWrite> take_writes(TimePoint now, WallTime wall);

  /// `is_fresh` says that the record has just been written. Only otherwise does its age depend on
  /// the two nodes' clocks. Returns false if the record is invalid.
  bool receive(const cluster::RecordWrite& record, bool is_fresh, TimePoint now, WallTime wall);
  /// Returns the received facts. Of a fact that several nodes relay, it returns the latest version.
  std::vector<api::AppFact> list(const NodeFilter& accepts_writer, const NodeFilter& accepts_source,
                                 TimePoint now) const;

 private:
  using FactsByKey = std::map<std::string, SharedFact>;

  NodeId self_;
  bool is_writing_ = true;
  FactsByKey written_;
  std::set<std::string> pending_;          // the keys to write or delete
  std::map<NodeId, FactsByKey> received_;  // by writer
};

}  // namespace muster::daemon
