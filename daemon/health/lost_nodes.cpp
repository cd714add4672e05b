#include "daemon/health/lost_nodes.hpp"

#include <utility>

namespace muster::daemon {

std::string address_of(const Member& member) {
  return member.endpoints.empty() ? member.id.str() : member.endpoints.front().address.to_string();
}

LostNodes::Found LostNodes::look(const std::vector<Member>& members, TimePoint now) {
  Found found;
  std::map<NodeId, TimePoint> down;
  for (const Member& member : members) {
    const bool host = member.status == MemberStatus::host_down;
    if (!host && member.status != MemberStatus::daemon_down) continue;
    const std::string at = address_of(member);
    if (!host) {
      found.daemons.push_back(at);
      continue;
    }
    const auto before = down_since_.find(member.id);
    const TimePoint since = before == down_since_.end() ? now : before->second;
    down.emplace(member.id, since);
    if (now - since < kGone) found.hosts.push_back(at);
  }
  down_since_ = std::move(down);
  return found;
}

}  // namespace muster::daemon
