// The part of VipTable that converts tasks to offers: the endpoints that they provide to VIPs.

#include <algorithm>
#include <iterator>
#include <span>
#include <utility>

#include "base/policy_labels.hpp"
#include "lb/core/vip_table.hpp"

namespace muster::lb {
namespace {

bool contains(const std::vector<IpAddress>& addresses, const IpAddress& address) {
  return std::find(addresses.begin(), addresses.end(), address) != addresses.end();
}

/// Returns the container's own endpoint for a port that is published on the Mesos agent's address.
/// Local clients must use it, because publishing uses DNAT and a connection is translated only
/// once.
Endpoint local_endpoint(const Task& task, const TaskPort& port, const Endpoint& endpoint) {
  if (!port.container_port || !contains(task.agent_addresses, endpoint.address)) return endpoint;
  for (const IpAddress& address : task.addresses) {
    const bool is_container_address =
        !contains(task.agent_addresses, address) && address.is_unicast();
    if (is_container_address && address.family() == endpoint.address.family() &&
        !address.is_loopback()) {
      return {address, *port.container_port};
    }
  }
  return endpoint;
}

}  // namespace

/// A loopback backend would send each client to its own host, and expose host-only services to
/// containers. It is accepted only if all Mesos agents have loopback addresses, which means that
/// the cluster runs on one machine. DNS applies the same rule.
bool VipTable::accepts(const Offer& offer) const {
  const IpAddress& address = offer.at->address;
  if (address.is_unicast() && !address.is_loopback()) return true;
  return far_agents_ == 0 && contains(offer.place->first.addresses, address);
}

void VipTable::report_unusable_address(const Offer& offer) {
  if (!offer.at || accepts(offer)) return;
  const IpAddress& address = offer.at->address;
  const Place& place = offer.place->first;
  if (contains(place.addresses, address)) {  // one report for all of the agent's tasks
    return problem({"backend_address", "agent " + place.agent.str(),
                    "tasks on this Mesos agent cannot be backends because its address " +
                        address.to_string() +
                        " is not reachable from other hosts; start the Mesos agent with --ip, or "
                        "with a --hostname that resolves to a routable address"});
  }
  problem({"backend_address", "task " + offer.task.str(),
           to_string(*offer.at) + " cannot be a backend: " +
               (address.is_loopback() ? "a loopback address is not reachable from other hosts"
                                      : "the address is not a unicast address")});
}

std::vector<std::pair<VipLabel, VipTable::Offer>> VipTable::offers_of(const Task& task) {
  std::vector<std::pair<VipLabel, Offer>> found;
  Places::value_type* place = nullptr;
  const std::optional<std::uint16_t> weight = backend_weight(task);
  for (const TaskPort& port : task.ports) {
    for (VipLabel label : port.vips) {
      const VipPolicy policy = std::exchange(label.policy, {});
      if (place == nullptr) {
        auto at = places_.find(task);
        if (at == places_.end()) {
          at = places_
                   .try_emplace(Place{task.framework_id, task.agent_id, task.agent_addresses,
                                      task.agent_zone})
                   .first;
          at->second.local = is_here(task.agent_addresses);
        }
        place = &*at;
      }
      const Offer without_endpoint{.task = task.id,
                                   .place = place,
                                   .policy = policy,
                                   .at = {},
                                   .inside = {},
                                   .weight = weight.value_or(0),
                                   .host_down = task.host_down,
                                   .has_group = has_group_label(*task.edge_labels)};
      if (!weight || port.endpoints.empty()) found.emplace_back(label, without_endpoint);
      if (!weight) continue;
      for (const Endpoint& endpoint : port.endpoints) {
        Offer& offer = found.emplace_back(label, without_endpoint).second;
        offer.at = endpoint;
        const Endpoint inside = local_endpoint(task, port, endpoint);
        if (inside != endpoint) offer.inside = inside;
        report_unusable_address(offer);
      }
    }
  }
  if (found.size() > 1) {
    std::ranges::stable_sort(found, {}, &std::pair<VipLabel, Offer>::first);
  }
  return found;
}

std::pair<VipTable::Offers::iterator, VipTable::Offers::iterator> VipTable::range_of(
    Offers& offers, const TaskKey& key) {
  const auto is_before = [&key](const Offer& offer) {
    const FrameworkId& framework = offer.place->first.framework;
    return framework == key.framework ? offer.task < key.task : framework < key.framework;
  };
  // Tasks often arrive in sorted order.
  if (offers.empty() || is_before(offers.back())) return {offers.end(), offers.end()};
  const auto first = std::partition_point(offers.begin(), offers.end(), is_before);
  const auto last = std::find_if_not(first, offers.end(), [&key](const Offer& offer) {
    return offer.task == key.task && offer.place->first.framework == key.framework;
  });
  return {first, last};
}

void VipTable::leave(Places::value_type* place) {
  if (--place->second.offers == 0) places_.erase(place->first);
}

void VipTable::replace(Offers& offers, const TaskKey& key, std::vector<Offer> replacements) {
  for (const Offer& offer : replacements) ++offer.place->second.offers;
  const auto [first, last] = range_of(offers, key);
  std::vector<Places::value_type*> released;
  for (auto each = first; each != last; ++each) released.push_back(each->place);
  const auto at = offers.erase(first, last) - offers.begin();
  const std::size_t size = offers.size() + replacements.size();
  if (size > offers.capacity()) offers.reserve(size + size / 8);  // most lists stay small
  offers.insert(offers.begin() + at, std::make_move_iterator(replacements.begin()),
                std::make_move_iterator(replacements.end()));
  for (Places::value_type* const place : released) leave(place);
}

void VipTable::touch_at(const std::function<bool(const Place&)>& is_affected,
                        std::set<Vip>& touched, bool recheck_addresses) {
  std::set<const Places::value_type*> places;
  for (auto& place : places_) {
    if (!is_affected(place.first)) continue;
    place.second.local = is_here(place.first.addresses);
    places.insert(&place);
  }
  if (places.empty()) return;
  for (const auto& [label, offers] : declared_) {
    bool affected = false;
    for (const Offer& offer : offers) {
      if (!places.contains(offer.place)) continue;
      affected = true;
      if (recheck_addresses) report_unusable_address(offer);
    }
    if (!affected) continue;
    for (const Vip& vip : vips_of(label)) touched.insert(vip);
  }
}

void VipTable::apply_task(const Change<Task>& change, std::set<Vip>& touched) {
  if (!change.before && !change.after) return;
  const TaskKey key = key_of(change.after ? *change.after : *change.before);
  auto after = change.after ? offers_of(*change.after) : std::vector<std::pair<VipLabel, Offer>>{};
  const auto touch = [&](const VipLabel& label) {
    for (const Vip& vip : vips_of(label)) touched.insert(vip);
  };
  const auto withdraw = [&](const VipLabel& label) {
    const auto declared = declared_.find(label);
    if (declared == declared_.end()) return;
    const auto [first, last] = range_of(declared->second, key);
    if (first == last) return;
    replace(declared->second, key, {});
    if (!declared->second.empty()) return touch(label);
    disown(label, touched);
    if (declared_last_ == &*declared) declared_last_ = nullptr;
    declared_.erase(declared);
  };
  // Hold a reference, so that withdrawing old offers does not erase the place.
  Places::value_type* const place = after.empty() ? nullptr : after.front().second.place;
  if (place != nullptr) ++place->second.offers;
  const std::span<const TaskPort> before =
      change.before ? std::span<const TaskPort>{change.before->ports} : std::span<const TaskPort>{};
  for (const TaskPort& port : before) {
    for (VipLabel label : port.vips) {
      label.policy = {};
      if (std::ranges::find(after, label, &std::pair<VipLabel, Offer>::first) == after.end()) {
        withdraw(label);
      }
    }
  }
  for (auto from = after.begin(); from != after.end();) {
    const VipLabel label = from->first;
    std::vector<Offer> offers;
    for (; from != after.end() && from->first == label; ++from) {
      offers.push_back(std::move(from->second));
    }
    if (declared_last_ == nullptr || declared_last_->first != label) {  // labels often repeat
      declared_last_ = &*declared_.try_emplace(label).first;
    }
    Offers& declared = declared_last_->second;
    const bool is_new = declared.empty();
    const auto [first, last] = range_of(declared, key);
    if (std::equal(first, last, offers.begin(), offers.end())) continue;
    replace(declared, key, std::move(offers));
    if (is_new) {
      own(label, touched);
    } else {
      touch(label);
    }
  }
  if (place != nullptr) leave(place);
}

}  // namespace muster::lb
