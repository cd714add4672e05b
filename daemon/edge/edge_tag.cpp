#include "daemon/edge/edge_tag.hpp"

#include <algorithm>
#include <string_view>

#include "base/text.hpp"
#include "daemon/gossip/capabilities.hpp"
#include "gossip/core/types.hpp"

namespace muster::daemon {
namespace {

std::vector<std::string_view> advertised_groups(const Member& member) {
  std::vector<std::string_view> words = split(member.tag(kEdgeTag).value_or(""));
  if (!words.empty()) words.erase(words.begin());
  return words;
}

}  // namespace

std::string edge_tag(const std::vector<std::string>& groups) {
  const std::string tag = "yes " + join(groups, " ");
  return tag.size() <= gossip::kMaxMetadataText ? tag : "yes";
}

bool serves_any_group(const Member& member, const std::set<std::string>& groups) {
  return std::ranges::any_of(advertised_groups(member), [&groups](std::string_view served) {
    const auto matches = [served](const auto& group) {
      return equals_ignoring_case(served, group);
    };
    return served == "*" || std::ranges::any_of(groups, matches);
  });
}

bool may_serve_any_group(const Member& member, const std::set<std::string>& groups) {
  if (!advertised_groups(member).empty()) return serves_any_group(member, groups);
  return member.tag(kEdgeTag) || has_capability(member, kIngressCapability);
}

}  // namespace muster::daemon
