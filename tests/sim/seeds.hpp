#pragma once

#include <cstdint>

#include "tests/support/seeds.hpp"

namespace muster::gossip::sim {

/// Runs `property` with `count` seeds, starting at `from`; see testing::for_each_seed().
template <class Property>
void for_seeds(std::uint64_t from, std::uint64_t count, Property property) {
  muster::testing::for_each_seed(count, property, from);
}

}  // namespace muster::gossip::sim
