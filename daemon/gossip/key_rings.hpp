#pragma once

#include <cstddef>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/member.hpp"

namespace muster::daemon {

/// Of Member::metadata: the ids of a node's keys, separated by commas, first the one that seals.
inline constexpr std::string_view kKeysKey = "keys";

/// One key, and how many living nodes have and use it.
struct KeyUse {
  std::string id;
  bool here = false;
  bool seals = false;    // here
  std::size_t have = 0;  // nodes, this one included
  std::size_t seal = 0;
};

/// A node that is not alive, and may come back with the keys that it had.
struct AbsentRing {
  std::string node;  // its address
  MemberStatus status = MemberStatus::left;
  std::vector<std::string> keys;
};

struct KeyRings {
  static constexpr std::size_t kMaxKeys = 100;    // of all nodes together; 8 each, mostly the same
  static constexpr std::size_t kMaxAbsent = 100;  // first those whose ring is not this node's

  std::vector<KeyUse> keys;
  std::vector<AbsentRing> absent;
};

/// `own`: this node's ids, first the one that seals; `members`: this node among them.
KeyRings key_rings(const std::vector<std::string>& own, std::span<const Member> members);

}  // namespace muster::daemon
