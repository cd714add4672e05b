#include "dns/core/upstream_pool.hpp"

#include <algorithm>

namespace muster::dns {
namespace {

bool is_root_name(std::string_view wire_name) noexcept {
  return wire_name.size() <= 1;
}

std::string_view parent_name(std::string_view wire_name) noexcept {
  wire_name.remove_prefix(std::size_t{1} + static_cast<unsigned char>(wire_name.front()));
  return wire_name;
}

}  // namespace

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

const UpstreamPool::Group& UpstreamPool::group_for(std::string_view name,
                                                   std::uint16_t qtype) const noexcept {
  if (zone_groups_.empty()) return default_group_;
  if (qtype == type::kDs && !is_root_name(name)) {
    // A DS record belongs to the parent zone (RFC 4035 §4.2).
    const Group& parent = closest_group(parent_name(name));
    if (!parent.members.empty()) return parent;
  }
  return closest_group(name);
}

const UpstreamPool::Group& UpstreamPool::closest_group(std::string_view name) const noexcept {
  for (; !is_root_name(name); name = parent_name(name)) {
    const auto found = zone_groups_.find(name);
    if (found != zone_groups_.end()) return found->second;
  }
  return default_group_;
}

bool UpstreamPool::selects_same_upstreams(const UpstreamPool& other, std::string_view name,
                                          std::uint16_t qtype) const {
  return std::ranges::equal(group_for(name, qtype).members, other.group_for(name, qtype).members,
                            [&](std::size_t index, std::size_t other_index) {
                              return upstreams_[index] == other.upstreams_[other_index];
                            });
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
