#pragma once

#include <cstdint>

// Resolves a conflict between a record from another node and this node's own state.
//
// The publisher's state, which comes from Mesos, takes precedence. However, a new publisher needs
// time to process its first snapshot, and its predecessor's last records may arrive meanwhile. They
// are newer than its previous state but older than the snapshot. Until the snapshot is processed,
// such a record is therefore accepted unless the snapshot has already covered its object.
namespace muster::cluster {

/// This node's progress toward being the publisher.
enum class PublisherState : std::uint8_t {
  follower,
  taking_over,  // elected, but still processing its first snapshot
  publishing,
};

enum class Resolution : std::uint8_t {
  accept,     // apply the record
  ignore,     // the record matches this node's state; do nothing
  overwrite,  // publish this node's own record again
};

/// `same`: the record matches this node's state. `in_snapshot`: this node's snapshot has listed the
/// object or reported its removal. A follower ignores both.
constexpr Resolution resolve_conflict(PublisherState state, bool same, bool in_snapshot) noexcept {
  if (state == PublisherState::follower) return Resolution::accept;
  if (same) return Resolution::ignore;
  return state == PublisherState::taking_over && !in_snapshot ? Resolution::accept
                                                              : Resolution::overwrite;
}

}  // namespace muster::cluster
