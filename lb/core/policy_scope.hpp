#pragma once

#include <algorithm>
#include <vector>

#include "base/prefix.hpp"

namespace muster::lb {

/// The containers to which network policy applies.
struct PolicyScope {
  std::vector<Prefix> ranges = {};  // this node's overlay networks; empty while policy is off
  bool default_deny = false;

  bool contains(const IpAddress& address) const {
    return std::ranges::any_of(ranges,
                               [&address](const Prefix& range) { return range.contains(address); });
  }
  friend bool operator==(const PolicyScope&, const PolicyScope&) = default;
};

}  // namespace muster::lb
