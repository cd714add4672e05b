#include "daemon/edge/edge_node.hpp"

#include <algorithm>

#include "base/gossip_tags.hpp"
#include "base/text.hpp"

namespace muster::daemon {

bool EdgeNode::was_serving() const {
  return tag(kEdgeTag).has_value();
}

bool EdgeNode::has_any_group(const std::set<std::string>& wanted) const {
  return std::ranges::any_of(groups, [&wanted](const std::string& own) {
    const auto matches = [&own](const auto& group) { return equals_ignoring_case(own, group); };
    return own == "*" || std::ranges::any_of(wanted, matches);
  });
}

}  // namespace muster::daemon
