#include "daemon/gossip/key_rings.hpp"

#include <algorithm>
#include <utility>

namespace muster::daemon {
namespace {

std::vector<std::string> ids_of(const Member& member) {
  std::vector<std::string> ids;
  const auto told = member.metadata.find(std::string{kKeysKey});
  if (told == member.metadata.end()) return ids;
  for (std::string_view rest = told->second; !rest.empty();) {
    const std::size_t comma = std::min(rest.find(','), rest.size());
    ids.emplace_back(rest.substr(0, comma));
    rest.remove_prefix(std::min(comma + 1, rest.size()));
  }
  return ids;
}

}  // namespace

KeyRings key_rings(const std::vector<std::string>& own, std::span<const Member> members) {
  KeyRings rings;
  const auto use_of = [&](const std::string& id) -> KeyUse& {
    const auto known = std::find_if(rings.keys.begin(), rings.keys.end(),
                                    [&](const KeyUse& use) { return use.id == id; });
    return known != rings.keys.end() ? *known : rings.keys.emplace_back(KeyUse{id});
  };
  for (const std::string& id : own) use_of(id).here = true;
  if (!rings.keys.empty()) rings.keys.front().seals = true;
  for (const Member& member : members) {
    auto ids = ids_of(member);
    if (ids.empty()) continue;
    if (member.status != MemberStatus::alive) {
      rings.absent.push_back(
          {member.endpoints.empty() ? member.id.str() : to_string(member.endpoints.front()),
           member.status, std::move(ids)});
      continue;
    }
    if (rings.keys.size() > KeyRings::kMaxKeys) continue;
    for (const std::string& id : ids) ++use_of(id).have;
    ++use_of(ids.front()).seal;
  }
  std::stable_partition(rings.absent.begin(), rings.absent.end(),
                        [&](const AbsentRing& absent) { return absent.keys != own; });
  if (rings.absent.size() > KeyRings::kMaxAbsent) {
    rings.absent.erase(rings.absent.begin() + KeyRings::kMaxAbsent, rings.absent.end());
  }
  return rings;
}

}  // namespace muster::daemon
