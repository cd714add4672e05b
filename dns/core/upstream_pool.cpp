#include "dns/core/upstream_pool.hpp"

#include <algorithm>

namespace muster::dns {

UpstreamPool::UpstreamPool(const std::vector<Upstream>& defaults, bool ordered)
    : default_group_{make_group(defaults, ordered)} {}

void UpstreamPool::add_zone(const std::string& zone, const std::vector<Upstream>& upstreams,
                            bool ordered) {
  zone_groups_.emplace(zone, make_group(upstreams, ordered));
}

UpstreamPool::Group UpstreamPool::make_group(const std::vector<Upstream>& wanted, bool ordered) {
  Group group{.members = {}, .ordered = ordered};
  for (const Upstream& upstream : wanted) {
    const auto known = std::ranges::find(upstreams_, upstream);
    const auto index = static_cast<std::size_t>(known - upstreams_.begin());
    if ((upstream.tls || ordered) && std::ranges::count(group.members, index) > 0) continue;
    group.members.push_back(index);
    if (known == upstreams_.end()) upstreams_.push_back(upstream);
  }
  health_.resize(upstreams_.size());
  return group;
}

const UpstreamPool::Group& UpstreamPool::group_for(const Query& query) const noexcept {
  for (std::size_t i = 0; i < query.label_count && !zone_groups_.empty(); ++i) {
    const auto found = zone_groups_.find(query.wire().substr(query.label_at[i]));
    if (found != zone_groups_.end()) return found->second;
  }
  return default_group_;
}

std::string_view UpstreamPool::zone_of(std::size_t upstream) const noexcept {
  if (std::ranges::count(default_group_.members, upstream) == 0) {
    for (const auto& [zone, group] : zone_groups_) {
      if (std::ranges::count(group.members, upstream) > 0) return zone;
    }
  }
  return {"\0", 1};
}

void UpstreamPool::rank(TimePoint now, const Group& group, std::vector<std::size_t>& order) const {
  const auto better = [&](std::size_t a, std::size_t b) {
    if (group.ordered) return false;
    const bool a_down = health_[a].is_down(now);
    const bool b_down = health_[b].is_down(now);
    if (a_down != b_down) return b_down;
    return health_[a].expected(now) < health_[b].expected(now);
  };
  order.clear();
  for (const std::size_t upstream : group.members) {
    if (health_[upstream].is_looping()) continue;
    order.insert(std::ranges::upper_bound(order, upstream, better), upstream);
  }
  if (order.empty()) order = group.members;
}

}  // namespace muster::dns
