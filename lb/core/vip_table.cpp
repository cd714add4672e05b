#include "lb/core/vip_table.hpp"

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>

#include "base/external_vip.hpp"

namespace muster::lb {

std::string_view to_string(Policy policy) noexcept {
  switch (policy) {
    case Policy::random:
      return "random";
    case Policy::round_robin:
      return "round_robin";
    case Policy::source_hash:
      return "source_hash";
  }
  return "unknown";
}

std::uint32_t affinity_step(std::uint32_t seconds) noexcept {
  if (seconds == 0) return 0;
  const auto step = std::lower_bound(kAffinitySeconds.begin(), kAffinitySeconds.end(), seconds);
  return step == kAffinitySeconds.end() ? kAffinitySeconds.back() : *step;
}

std::vector<Vip> VipTable::set_node(const std::set<IpAddress>& addresses) {
  std::vector<IpAddress> changed;
  std::set_symmetric_difference(node_.begin(), node_.end(), addresses.begin(), addresses.end(),
                                std::back_inserter(changed));
  if (changed.empty()) return {};
  std::set<Vip> touched;
  for (const IpAddress& one : changed) set_own(one, addresses.contains(one), touched);
  const auto agent = std::find_if(agents_.begin(), agents_.end(), [this](const auto& entry) {
    return is_here(entry.second->addresses);
  });
  set_agent(agent != agents_.end() ? agent->second.get() : nullptr, touched);
  const auto concerned = [&changed](const Place& place) {
    return std::ranges::any_of(changed, [&place](const IpAddress& one) {
      return std::ranges::find(place.addresses, one) != place.addresses.end();
    });
  };
  touch_at(concerned, touched, false);
  return {touched.begin(), touched.end()};
}

bool VipTable::is_here(const std::vector<IpAddress>& addresses) const {
  return std::any_of(addresses.begin(), addresses.end(),
                     [this](const IpAddress& address) { return node_.contains(address); });
}

std::vector<Vip> VipTable::apply(const ClusterDelta& delta, TimePoint now) {
  std::set<Vip> touched;
  const bool spread = far_agents_ > 0;
  for (const auto& change : delta.agents) apply_agent(change, touched);
  if (spread != (far_agents_ > 0)) {
    const auto is_at_loopback = [](const Place& place) {
      return std::ranges::any_of(place.addresses,
                                 [](const IpAddress& one) { return one.is_loopback(); });
    };
    touch_at(is_at_loopback, touched, true);
  }
  for (const auto& change : delta.masters) {
    const auto count = [&](const Master& master, bool more) {
      count_holder(master.endpoint.address, &Holders::machines, more, touched);
    };
    if (change.after) count(*change.after, true);
    if (change.before) count(*change.before, false);
  }
  count_servers(delta, touched);
  for (const auto& change : delta.vips) apply_allocation(change, touched);
  for (const auto& change : delta.former_vips) apply_former(change, touched);
  for (const auto& change : delta.tasks) apply_task(change, touched);
  while (!left_out_.empty() && owners_.size() < kMaxVips) {
    own(left_out_.extract(left_out_.begin()).value(), touched);
  }
  update_slow_start(touched, now);
  report_oversized_vips(touched);
  forget_replaced_backends(touched, delta);
  complete_ = complete_ || delta.complete;
  return {touched.begin(), touched.end()};
}

void VipTable::apply_agent(const Change<Agent>& change, std::set<Vip>& touched) {
  const auto is_far = [](const std::shared_ptr<const Agent>& agent) {
    return agent && std::ranges::any_of(agent->addresses,
                                        [](const IpAddress& one) { return !one.is_loopback(); });
  };
  if (is_far(change.after)) ++far_agents_;
  if (is_far(change.before) && far_agents_ > 0) --far_agents_;
  const bool ours = change.after && is_here(change.after->addresses);
  const bool was_ours = change.before && change.before->id == node_agent_;
  if (change.after) {
    agents_.insert_or_assign(change.after->id, change.after);
    for (const IpAddress& one : change.after->addresses) {
      count_holder(one, &Holders::machines, true, touched);
    }
  }
  if (change.before) {
    if (!change.after) agents_.erase(change.before->id);
    for (const IpAddress& one : change.before->addresses) {
      count_holder(one, &Holders::machines, false, touched);
    }
  }
  if (!ours && !was_ours) return;
  // A former agent of this machine may still be listed beside the one that is here.
  const Agent* here = ours ? change.after.get() : nullptr;
  for (auto other = agents_.begin(); here == nullptr && other != agents_.end(); ++other) {
    if (is_here(other->second->addresses)) here = other->second.get();
  }
  set_agent(here, touched);
}

std::optional<IpAddress> VipTable::known_by(Family family) const {
  const auto agent = agents_.find(node_agent_);
  if (agent != agents_.end()) {
    for (const IpAddress& address : agent->second->addresses) {
      if (address.family() == family && node_.contains(address)) return address;
    }
  }
  for (const IpAddress& address : node_) {
    const auto holders = holders_.find(address);
    if (address.family() == family && holders != holders_.end() && holders->second.machines > 0) {
      return address;
    }
  }
  return std::nullopt;
}

void VipTable::set_agent(const Agent* agent, std::set<Vip>& touched) {
  node_agent_ = agent != nullptr ? agent->id : AgentId{};
  std::string zone = agent != nullptr ? agent->zone : std::string{};
  if (zone == node_zone_) return;
  node_zone_ = std::move(zone);
  for (const auto& [vip, owners] : owners_) {
    if (policy_of(offers_to(vip)).locality != VipPolicy::Locality::none) touched.insert(vip);
  }
}

Distance VipTable::distance_of(const Offer& offer) const {
  const auto& [place, at] = *offer.place;
  if (at.local) return Distance::node;
  const bool same = !node_zone_.empty() && place.zone == node_zone_;
  return same ? Distance::zone : Distance::far;
}

/// What most of its tasks say; of equally many the lesser, so that all nodes agree.
VipPolicy VipTable::policy_of(Offered offers) {
  const auto says_else = [&offers](const Offer& offer) {
    return offer.policy != offers.front().policy;
  };
  if (offers.empty()) return {};
  if (std::ranges::none_of(offers, says_else)) return offers.front().policy;
  std::map<VipPolicy, std::size_t> votes;
  for (auto offer = offers.begin(); offer != offers.end(); ++offer) {
    const auto next = std::next(offer);  // a task has one vote, however many its endpoints are
    const bool last = next == offers.end() || next->task != offer->task ||
                      next->place->first.framework != offer->place->first.framework;
    if (last) ++votes[offer->policy];
  }
  const auto most = std::max_element(
      votes.begin(), votes.end(), [](const auto& a, const auto& b) { return a.second < b.second; });
  return most == votes.end() ? VipPolicy{} : most->first;
}

VipTable::Offered VipTable::offers_to(const Vip& vip) const {
  const auto framework_of = [](const Offer& offer) -> std::string_view {
    return offer.place->first.framework.str();
  };
  const Offers& all = *owners_.at(vip).begin()->second;
  const auto first = std::ranges::lower_bound(all, kExternalFramework, {}, framework_of);
  if (first == all.end() || framework_of(*first) != kExternalFramework) return all;
  return {first, std::ranges::upper_bound(all, kExternalFramework, {}, framework_of)};
}

bool VipTable::is_static(const Vip& vip) const {
  const Offered offers = offers_to(vip);
  return !offers.empty() && offers.front().place->first.framework.str() == kExternalFramework;
}

Policy VipTable::spread_of(const VipPolicy& policy) const {
  switch (policy.spread) {
    case VipPolicy::Spread::unset:
      return policy_;
    case VipPolicy::Spread::random:
      return Policy::random;
    case VipPolicy::Spread::round_robin:
      return Policy::round_robin;
    case VipPolicy::Spread::source_hash:
      return Policy::source_hash;
  }
  return policy_;
}

/// nft does not remember IPv6 clients (nft/schema.cpp); by hash they stay, too.
Policy VipTable::policy_for(const Vip& vip, const VipPolicy& policy) const {
  const bool remembered = policy.affinity_seconds > 0 && vip.endpoint.address.is_v6();
  return remembered ? Policy::source_hash : spread_of(policy);
}

std::optional<Service> VipTable::desired(const Vip& vip) const {
  auto service = warmed_up(vip);
  if (service) slow_start_.weigh(vip, service->backends);
  return service;
}

std::optional<Service> VipTable::warmed_up(const Vip& vip) const {
  if (!owners_.contains(vip)) return std::nullopt;
  const Offered offers = offers_to(vip);
  const VipPolicy policy = policy_of(offers);
  Service service{.vip = vip,
                  .name = name_of(vip),
                  .policy = policy_for(vip, policy),
                  .affinity_seconds = affinity_step(policy.affinity_seconds)};
  service.backends = select_from(vip, offers, policy.locality);
  std::set<IpAddress> hairpin;
  each_backend(offers, vip.endpoint.address.family(), [&](const Offer& offer, const Endpoint& at) {
    if (offer.place->second.local && !node_.contains(at.address)) hairpin.insert(at.address);
  });
  service.hairpin.assign(hairpin.begin(), hairpin.end());
  return service;
}

std::string VipTable::name_of(const Vip& vip) const {
  const auto owned = owners_.find(vip);
  if (owned == owners_.end()) return {};
  const auto* name = std::get_if<VipName>(&owned->second.begin()->first.second.host);
  return name != nullptr ? name->str() : to_string(vip.endpoint);
}

std::vector<Vip> VipTable::vips() const {
  std::vector<Vip> all;
  all.reserve(owners_.size());
  for (const auto& [vip, labels] : owners_) all.push_back(vip);
  return all;
}

void VipTable::problem(Problem found) {
  if (problems_.size() < kMaxProblems) problems_.push_back(std::move(found));
}

std::vector<Problem> VipTable::take_problems() {
  return std::exchange(problems_, {});
}

}  // namespace muster::lb
