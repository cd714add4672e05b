#pragma once

#include <chrono>
#include <cstddef>
#include <map>
#include <optional>
#include <span>
#include <vector>

#include "base/time.hpp"
#include "cluster/core/editor.hpp"
#include "cluster/core/table.hpp"

namespace muster::cluster {

/// Tracks the shards in which nodes report the tasks of their local agents. Every node drops the
/// saved tasks that a reporter does not confirm.
class RemoteAgentShards {
 public:
  /// Gossip delivers a young shard change by change, so its tasks can arrive after its reporter.
  static constexpr Duration kConfirmationTime{2'000};

  explicit RemoteAgentShards(const Table& table) : table_{table} {}

  /// Takes replicated records that the table already contains.
  void on_received(std::span<const RecordWrite> writes, TimePoint now);
  /// Returns the deletions of the saved tasks that their reporter has not confirmed in time.
  std::vector<RecordWrite> take_unconfirmed(TimePoint now);
  std::optional<TimePoint> next_deadline() const;

 private:
  const Table& table_;
  std::map<AgentId, TimePoint> confirmation_deadlines_;
};

/// The publisher's part for the same shards. It takes back the tasks of reporters that resign, and
/// finds the obsolete shards. It lasts for one term.
class ReportHandovers {
 public:
  /// How long a report is kept after Mesos has forgotten its agent.
  static constexpr Duration kRetention = std::chrono::hours{1};

  /// What the publisher must do next.
  struct Work {
    bool needs_snapshot = false;  // only a snapshot lists the tasks of a withdrawn report
    bool needs_review = false;
    std::vector<AgentId> obsolete = {};  // the agents whose reports must be deleted
  };

  explicit ReportHandovers(const Table& table) : table_{table} {}

  /// Passes the known reporters to a new editor.
  void adopt(Editor& editor, TimePoint now);
  /// Takes any records that the table already contains.
  Work on_applied(std::span<const RecordWrite> writes, Editor& editor, TimePoint now);
  void on_snapshot_started();
  void on_snapshot_finished(TimePoint now);
  /// Finds the reports that no node maintains, and whose tasks are published or unknown to Mesos.
  /// `own` is the agent that this node reports, or null. `has_snapshot` is true once the master has
  /// sent one in this term.
  Work review(const AgentId* own, bool has_snapshot, TimePoint now);

 private:
  /// The return of an agent's tasks from a reporter that has resigned to the publisher.
  struct Handover {
    bool has_snapshot = false;  // one has started since the resignation
    std::optional<TimePoint> published_at;
  };

  const Table& table_;
  std::map<AgentId, TimePoint> unknown_since_;  // to Mesos
  std::map<AgentId, Handover> handovers_;
};

}  // namespace muster::cluster
