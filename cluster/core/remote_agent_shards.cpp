#include "cluster/core/remote_agent_shards.hpp"

#include <algorithm>
#include <iterator>

namespace muster::cluster {
namespace {

/// Limits one review, because all nodes of a cluster may stop reporting at the same time.
constexpr std::size_t kMaxObsoleteReports = 16;

}  // namespace

void RemoteAgentShards::on_received(std::span<const RecordWrite> writes, TimePoint now) {
  for (const RecordWrite& write : writes) {
    if (write.key.kind != RecordKind::speaker || !write.value) continue;
    if (table_.from_disk(write.shard.agent).empty()) continue;
    confirmation_deadlines_.try_emplace(write.shard.agent, now + kConfirmationTime);
  }
}

std::vector<RecordWrite> RemoteAgentShards::take_unconfirmed(TimePoint now) {
  std::vector<RecordWrite> deletions;
  std::erase_if(confirmation_deadlines_, [&](const auto& deadline) {
    if (now < deadline.second) return false;
    std::ranges::move(table_.from_disk(deadline.first), std::back_inserter(deletions));
    return true;
  });
  return deletions;
}

std::optional<TimePoint> RemoteAgentShards::next_deadline() const {
  std::optional<TimePoint> first;
  for (const auto& [id, deadline] : confirmation_deadlines_) {
    first = std::min(first.value_or(deadline), deadline);
  }
  return first;
}

void ReportHandovers::adopt(Editor& editor, TimePoint now) {
  for (const auto& [id, speaker] : table_.speakers()) {
    editor.set_speaker(id, !speaker.resigned, now);
    if (speaker.resigned) handovers_.try_emplace(id);
  }
}

ReportHandovers::Work ReportHandovers::on_applied(std::span<const RecordWrite> writes,
                                                  Editor& editor, TimePoint now) {
  Work work;
  for (const RecordWrite& write : writes) {
    if (write.key.kind != RecordKind::speaker) continue;
    const AgentId& id = write.shard.agent;
    const auto speaker = table_.speakers().find(id);
    const bool exists = speaker != table_.speakers().end();
    editor.set_speaker(id, exists && !speaker->second.resigned, now);
    if (!exists || !speaker->second.resigned) {
      if (handovers_.erase(id) == 0 && !exists) work.needs_snapshot = true;
    } else if (handovers_.try_emplace(id).second) {
      work.needs_snapshot = true;
      work.needs_review = true;
    }
  }
  return work;
}

void ReportHandovers::on_snapshot_started() {
  for (auto& [id, handover] : handovers_) handover.has_snapshot = true;
}

void ReportHandovers::on_snapshot_finished(TimePoint now) {
  for (auto& [id, handover] : handovers_) {
    if (handover.has_snapshot && !handover.published_at) handover.published_at = now;
  }
}

ReportHandovers::Work ReportHandovers::review(const AgentId* own, bool has_snapshot,
                                              TimePoint now) {
  Work work;
  for (const auto& [id, speaker] : table_.speakers()) {
    if (work.obsolete.size() == kMaxObsoleteReports) {
      work.needs_review = true;
      break;
    }
    if (own != nullptr && id == *own) continue;
    if (table_.agents().contains(id)) {
      unknown_since_.erase(id);
    } else if (has_snapshot &&
               now - unknown_since_.try_emplace(id, now).first->second >= kRetention) {
      work.obsolete.push_back(id);
      continue;
    }
    const auto found = handovers_.find(id);
    if (found == handovers_.end()) continue;
    Handover& handover = found->second;
    if (table_.unseen().contains(id)) {
      handover = {};  // the master lists no tasks of an unreachable agent
    } else if (!handover.published_at) {
      work.needs_snapshot = work.needs_snapshot || !handover.has_snapshot;
    } else if (now - *handover.published_at >= Editor::kHandOver) {
      work.obsolete.push_back(id);
    }
  }
  for (const AgentId& id : work.obsolete) unknown_since_.erase(id);
  std::erase_if(unknown_since_,
                [this](const auto& entry) { return !table_.speakers().contains(entry.first); });
  return work;
}

}  // namespace muster::cluster
