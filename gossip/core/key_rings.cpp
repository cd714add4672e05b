#include "gossip/core/key_rings.hpp"

#include <algorithm>
#include <utility>

#include "base/text.hpp"

namespace muster::gossip {

KeyRings key_rings(const std::vector<std::string>& own, std::span<const Member> members) {
  KeyRings rings;
  const auto use_of = [&](const std::string& id) -> KeyUse& {
    const auto known = std::find_if(rings.keys.begin(), rings.keys.end(),
                                    [&](const KeyUse& use) { return use.id == id; });
    return known != rings.keys.end() ? *known : rings.keys.emplace_back(KeyUse{id});
  };
  for (const std::string& id : own) use_of(id).is_local = true;
  if (!rings.keys.empty()) rings.keys.front().is_local_primary = true;
  for (const Member& member : members) {
    const auto parts = split(member.tag(kKeysTag).value_or(""), ",");
    std::vector<std::string> ids{parts.begin(), parts.end()};
    if (ids.empty()) continue;
    if (member.status != MemberStatus::alive) {
      rings.absent.push_back({member.address_and_port(), member.status, std::move(ids)});
      continue;
    }
    if (rings.keys.size() > KeyRings::kMaxKeys) continue;
    for (const std::string& id : ids) ++use_of(id).installed_on;
    ++use_of(ids.front()).primary_on;
  }
  std::stable_partition(rings.absent.begin(), rings.absent.end(),
                        [&](const AbsentRing& absent) { return absent.keys != own; });
  if (rings.absent.size() > KeyRings::kMaxAbsent) {
    rings.absent.erase(rings.absent.begin() + KeyRings::kMaxAbsent, rings.absent.end());
  }
  return rings;
}

}  // namespace muster::gossip
