#pragma once

#include <cstddef>
#include <optional>
#include <set>
#include <vector>

#include "base/endpoint.hpp"
#include "edge/core/backends.hpp"

namespace muster::edge {

/// A change to one slot. Activations are ordered before deactivations.
struct SlotChange {
  std::size_t slot = 0;
  bool moves = false;  // the slot needs a new address first
  friend auto operator<=>(const SlotChange&, const SlotChange&) = default;
};

struct SlotPlan {
  std::vector<SlotChange> changes;  // the new values are in `slots`
  std::size_t missing = 0;          // instances without a slot
};

/// Assigns `wanted` to `slots`. An instance keeps its slot, and a returning instance gets its
/// previous slot. New instances take unused or fully drained slots.
SlotPlan assign_slots(const std::set<Endpoint>& wanted, Slots& slots);

/// Returns a backend size that fits old and new instances during a deployment. Keeps the current
/// size, `now`, unless it is too small or far too large.
std::size_t backend_size_for(std::size_t instances, std::size_t now) noexcept;

/// Returns the address of each of `size` slots for the configuration file. Hash-based balancing
/// depends on the order of servers, so instances keep their slots in `running`, or at least their
/// order if the backend shrinks.
std::vector<std::optional<Endpoint>> slot_addresses(const std::set<Endpoint>& instances,
                                                    const Slots& running, std::size_t size);

}  // namespace muster::edge
