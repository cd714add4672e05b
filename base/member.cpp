#include "base/member.hpp"

#include <set>

namespace muster {

std::string_view to_string(MemberStatus status) noexcept {
  switch (status) {
    case MemberStatus::alive:
      return "alive";
    case MemberStatus::left:
      return "left";
    case MemberStatus::daemon_down:
      return "daemon_down";
    case MemberStatus::host_down:
      return "host_down";
  }
  return "unknown";
}

std::string Member::address() const {
  return endpoints.empty() ? id.str() : endpoints.front().address.to_string();
}

std::string Member::address_and_port() const {
  return endpoints.empty() ? id.str() : to_string(endpoints.front());
}

std::optional<std::string_view> Member::tag(std::string_view key) const {
  const auto found = metadata.find(std::string{key});
  if (found == metadata.end()) return std::nullopt;
  return found->second;
}

bool Member::tag_contains(std::string_view key, std::string_view text) const {
  const auto value = tag(key);
  return value && value->find(text) != std::string_view::npos;
}

void erase_replaced(std::vector<Member>& members) {
  // Epochs are not compared, because those of different nodes come from different clocks.
  std::set<Endpoint> taken;
  for (const Member& member : members) {
    if (member.status == MemberStatus::alive && !member.endpoints.empty()) {
      taken.insert(member.endpoints.front());
    }
  }
  std::erase_if(members, [&taken](const Member& member) {
    return member.status != MemberStatus::alive && !member.endpoints.empty() &&
           taken.contains(member.endpoints.front());
  });
}

}  // namespace muster
