#pragma once

#include <cstddef>
#include <span>

#include "lb/core/plan.hpp"

/// Works around a bug in Linux before 5.17.
///
/// The kernel takes each slot's counter from a reserve of per-CPU memory, which a background worker
/// refills. A transaction that exhausts the reserve fails, and also drops a reference to the module
/// nft_counter that it never took. Eventually no program on the host can create a counter.
namespace muster::lb::nft {

/// Half of the smallest reserve: two pages of 16-byte counters.
inline constexpr std::size_t kMaxNewCounters = 256;

/// Returns true if the running kernel has the bug.
bool needs_counter_pacing();

/// Returns the longest prefix of `commands` that creates at most kMaxNewCounters counters. Sleeps
/// briefly if this process has used that many since its last pause, so that the worker can run.
std::span<const Command> take_paced_commands(std::span<const Command> commands);

}  // namespace muster::lb::nft
