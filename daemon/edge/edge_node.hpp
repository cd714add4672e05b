#pragma once

#include <set>
#include <string>
#include <vector>

#include "base/member.hpp"

namespace muster::daemon {

/// A member that has an ingress.
struct EdgeNode : Member {
  std::vector<std::string> groups;  // its `edge.groups`; empty if they are unknown

  /// Returns true if the node's latest gossip update says that its ingress serves.
  bool was_serving() const;
  /// Returns true if the node is known to have one of these groups, or all groups.
  bool has_any_group(const std::set<std::string>& wanted) const;
  bool may_have_any_group(const std::set<std::string>& wanted) const {
    return groups.empty() || has_any_group(wanted);
  }
};
using EdgeNodeList = std::vector<EdgeNode>;

}  // namespace muster::daemon
