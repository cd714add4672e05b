#pragma once

#include <cstdint>

#include "lb/core/select.hpp"
#include "lb/core/service.hpp"

/// Splits a VIP's new connections between its main app and a canary.
namespace muster::lb {

/// The groups of a VIP's backends, in order of precedence. A standby is a canary with 0 percent.
enum class Side : std::uint8_t { main, canary, standby };

Side side_of(const Candidate& candidate);

/// Returns the share of Side::canary, or 0 if it has no backend. During a deployment, the most
/// common value among its healthiest tasks applies, and the lowest one breaks a tie.
std::uint8_t canary_percent(const Candidates& candidates);

bool is_canary(const Service& service, const Endpoint& backend);

/// Returns true if both the canary and other backends receive new connections.
bool is_split(const Service& service);

/// Replaces the weights of a split service with slot counts that give the canary its share. The
/// proportions within each side stay. The table has at least `service.slot_count` slots.
void apply_split(Service& service);

}  // namespace muster::lb
