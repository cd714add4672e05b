#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/member.hpp"

namespace muster::daemon {

/// Part of a member's abilities (kAbilitiesKey): its release applies drain and instance records.
inline constexpr std::string_view kExclusionsAbility = "exclusions";

bool applies_exclusions(const Member& member);

/// A node that keeps sending new connections to a drained task.
struct UndrainedNode {
  std::string address;
  bool outdated = false;  // it runs an earlier release; otherwise its daemon is down
};

/// Omits the nodes that were stopped gracefully or whose host is down, as `muster wait` does.
std::vector<UndrainedNode> undrained_nodes(std::span<const Member> members);

}  // namespace muster::daemon
