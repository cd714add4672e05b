#pragma once

#include <algorithm>
#include <span>
#include <string_view>

#include "base/member.hpp"

namespace muster::cluster {

/// Returns null if no member has this ID. `members` must be sorted by ID, as gossip's lists are.
inline const Member* find_member(std::span<const Member> members, std::string_view id) {
  const auto id_of = [](const Member& member) { return std::string_view{member.id.str()}; };
  const auto found = std::ranges::lower_bound(members, id, {}, id_of);
  return found != members.end() && id_of(*found) == id ? &*found : nullptr;
}

}  // namespace muster::cluster
