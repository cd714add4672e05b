#pragma once

#include <set>
#include <string>
#include <vector>

#include "base/member.hpp"

// The value of kEdgeTag is "yes", followed by the node's groups. Releases before 0.7.0 send no
// groups, and only test whether the tag exists.
namespace muster::daemon {

/// Omits the groups if they exceed the size limit of a tag.
std::string edge_tag(const std::vector<std::string>& groups);

/// Returns true if the member advertises one of these groups, or all groups.
bool serves_any_group(const Member& member, const std::set<std::string>& groups);
/// Also returns true for an edge node whose groups are unknown.
bool may_serve_any_group(const Member& member, const std::set<std::string>& groups);

}  // namespace muster::daemon
