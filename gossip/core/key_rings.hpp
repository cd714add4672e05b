#pragma once

#include <cstddef>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/gossip_tags.hpp"
#include "base/member.hpp"

namespace muster::gossip {

struct KeyUse {
  std::string id;
  bool is_local = false;
  bool is_local_primary = false;
  std::size_t installed_on = 0;  // live nodes, including this one
  std::size_t primary_on = 0;
};

/// A node that is down, and may return with its last keys.
struct AbsentRing {
  std::string node;  // its address
  MemberStatus status = MemberStatus::left;
  std::vector<std::string> keys;
};

struct KeyRings {
  static constexpr std::size_t kMaxKeys = 100;  // nodes have up to 8 each, mostly the same
  static constexpr std::size_t kMaxAbsent = 100;

  std::vector<KeyUse> keys;
  std::vector<AbsentRing> absent;  // those that differ from this node's ring come first
};

/// Summarizes the keys of all nodes. `own` are this node's key IDs, and `members` includes it.
KeyRings key_rings(const std::vector<std::string>& own, std::span<const Member> members);

}  // namespace muster::gossip
