#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "lb/core/backend_index.hpp"

namespace muster::lb {

/// Returns the canary percentage that applies to each of a VIP's offers, or nothing for the main
/// app.
///
/// Marathon changes a label by replacing the tasks. By their own labels, the first new or the last
/// old task would get the whole share of a side. All tasks of a Marathon app therefore take the
/// lowest percentage among its healthiest tasks. The tasks of other schedulers keep their labels.
std::vector<std::optional<std::uint8_t>> effective_canary_percents(
    std::span<const BackendIndex::Offer> offers);

}  // namespace muster::lb
