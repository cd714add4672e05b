#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <vector>

#include "base/task.hpp"
#include "base/time.hpp"
#include "cluster/core/table.hpp"

namespace muster::cluster {

/// Returns the agents in `table` that are in doubt, and have the address and port of an agent in
/// `current`. Their tasks have ended, because an agent gets a new ID only when it has lost them.
std::set<AgentId> replaced_agents(const Table& table, std::span<const Agent> current,
                                  const std::function<bool(const AgentId&)>& is_in_doubt);

/// Removes a follower's unconfirmed agents when their successors arrive.
///
/// A node that copies a replica gets no deleted shards, so a lagging peer can send it the removed
/// agent again. That record is withheld for kLag, or until its deletion arrives.
///
/// The caller applies the returned writes to the table, but does not replicate them.
class ReplacedAgents {
 public:
  /// Exceeds the time in which anti-entropy updates a peer after a partition.
  static constexpr Duration kLag{2'000};

  /// Call it after `writes` were applied. It relies on publishers to withhold their saved agents,
  /// which can be the predecessors.
  std::vector<RecordWrite> on_received(const Table& table, std::span<const RecordWrite> writes,
                                       TimePoint now);
  /// Returns the withheld records whose time has passed.
  std::vector<RecordWrite> take_expired(TimePoint now);
  std::optional<TimePoint> next_deadline() const;

 private:
  struct Removal {
    TimePoint expires;
    std::optional<RecordWrite> withheld = {};
  };

  std::map<AgentId, Removal> removals_;
};

}  // namespace muster::cluster
