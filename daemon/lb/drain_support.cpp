#include "daemon/lb/drain_support.hpp"

#include "daemon/marathon/marathons.hpp"

namespace muster::daemon {

bool applies_exclusions(const Member& member) {
  const auto abilities = member.metadata.find(std::string{kAbilitiesKey});
  return abilities != member.metadata.end() &&
         abilities->second.find(kExclusionsAbility) != std::string::npos;
}

std::vector<UndrainedNode> undrained_nodes(std::span<const Member> members) {
  std::vector<UndrainedNode> nodes;
  for (const Member& member : members) {
    if (member.status == MemberStatus::left || member.status == MemberStatus::host_down) continue;
    const bool outdated = !applies_exclusions(member);
    if (!outdated && member.status == MemberStatus::alive) continue;
    nodes.push_back(
        {member.endpoints.empty() ? member.id.str() : member.endpoints.front().address.to_string(),
         outdated});
  }
  return nodes;
}

}  // namespace muster::daemon
