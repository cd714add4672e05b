#include "lb/core/backend_index.hpp"

#include <algorithm>
#include <iterator>
#include <span>

#include "base/canary_label.hpp"
#include "base/policy_labels.hpp"
#include "base/task_origin.hpp"

namespace muster::lb {
namespace {

bool contains(const std::vector<IpAddress>& addresses, const IpAddress& address) {
  return std::ranges::find(addresses, address) != addresses.end();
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

/// Returns the range of a task's offers, or the position at which they belong.
auto find_task(BackendIndex::Offers& offers, const TaskKey& key) {
  const auto is_before = [&key](const BackendIndex::Offer& offer) {
    const FrameworkId& framework = offer.placement().framework;
    return framework == key.framework ? offer.task < key.task : framework < key.framework;
  };
  // Tasks often arrive in sorted order.
  if (offers.empty() || is_before(offers.back())) return std::pair{offers.end(), offers.end()};
  const auto first = std::partition_point(offers.begin(), offers.end(), is_before);
  const auto last = std::find_if_not(first, offers.end(), [&key](const BackendIndex::Offer& offer) {
    return offer.task == key.task && offer.placement().framework == key.framework;
  });
  return std::pair{first, last};
}

}  // namespace

void BackendIndex::apply(const Change<Task>& change, const Listener& notify) {
  if (!change.before && !change.after) return;
  const TaskKey key = key_of(change.after ? *change.after : *change.before);
  std::vector<LabeledOffer> after;
  if (change.after) after = offers_of(*change.after);
  // Hold references, so that withdrawing the old offers does not erase the placements.
  std::vector<PlacementEntry*> held;
  held.reserve(after.size());
  for (const auto& [label, offer] : after) ++held.emplace_back(offer.entry)->second.references;
  std::span<const TaskPort> before;
  if (change.before) before = change.before->ports;
  for (const TaskPort& port : before) {
    for (VipLabel label : port.vips) {
      label.policy = {};
      if (std::ranges::find(after, label, &LabeledOffer::first) == after.end()) {
        withdraw(label, key, notify);
      }
    }
  }
  for (auto next = after.begin(); next != after.end();) {
    const VipLabel& label = next->first;
    Offers offers;
    for (; next != after.end() && next->first == label; ++next) {
      offers.push_back(std::move(next->second));
    }
    declare(label, key, std::move(offers), notify);
  }
  for (PlacementEntry* const entry : held) release(entry);
}

void BackendIndex::withdraw(const VipLabel& label, const TaskKey& key, const Listener& notify) {
  const auto found = offers_.find(label);
  if (found == offers_.end()) return;
  const auto [first, last] = find_task(found->second, key);
  if (first == last) return;
  replace(found->second, key, {});
  if (!found->second.empty()) return notify(label, LabelEvent::changed);
  notify(label, LabelEvent::removed);
  if (last_declared_ == &*found) last_declared_ = nullptr;
  offers_.erase(found);
}

void BackendIndex::declare(const VipLabel& label, const TaskKey& key, Offers offers,
                           const Listener& notify) {
  if (last_declared_ == nullptr || last_declared_->first != label) {
    last_declared_ = &*offers_.try_emplace(label).first;
  }
  Offers& declared = last_declared_->second;
  const bool is_new = declared.empty();
  const auto [first, last] = find_task(declared, key);
  if (std::equal(first, last, offers.begin(), offers.end())) return;
  replace(declared, key, std::move(offers));
  notify(label, is_new ? LabelEvent::added : LabelEvent::changed);
}

void BackendIndex::replace(Offers& offers, const TaskKey& key, Offers replacements) {
  for (const Offer& offer : replacements) ++offer.entry->second.references;
  const auto [first, last] = find_task(offers, key);
  for (auto offer = first; offer != last; ++offer) release(offer->entry);
  const auto gap = offers.erase(first, last);
  const auto position = gap - offers.begin();
  const std::size_t size = offers.size() + replacements.size();
  if (size > offers.capacity()) offers.reserve(size + size / 16);  // most lists stay small
  offers.insert(offers.begin() + position, std::make_move_iterator(replacements.begin()),
                std::make_move_iterator(replacements.end()));
}

std::vector<BackendIndex::LabeledOffer> BackendIndex::offers_of(const Task& task) {
  std::vector<LabeledOffer> found;
  PlacementEntry* entry = nullptr;
  const bool has_backends = backend_weight(task).has_value();
  const TaskPreference preference = preference_of(task);
  for (const TaskPort& port : task.ports) {
    for (VipLabel label : port.vips) {
      const VipPolicy policy = std::exchange(label.policy, {});
      const auto percent = canary_percent_of(task, label);
      if (entry == nullptr || entry->first.policy != policy ||
          entry->first.canary_percent != percent) {
        entry = find_or_add({&task, policy, percent, source_of(task)});
      }
      const Offer without_endpoint{.task = task.id,
                                   .entry = entry,
                                   .endpoint = {},
                                   .container_endpoint = {},
                                   .preference = preference,
                                   .host_down = task.host_down,
                                   .has_group = has_group_label(*task.edge_labels),
                                   .is_drained = task.exclusion == Exclusion::drained};
      if (!has_backends || port.endpoints.empty()) found.emplace_back(label, without_endpoint);
      if (!has_backends) continue;
      for (const Endpoint& endpoint : port.endpoints) {
        Offer& offer = found.emplace_back(label, without_endpoint).second;
        offer.endpoint = endpoint;
        const Endpoint local = local_endpoint(task, port, endpoint);
        if (local != endpoint) offer.container_endpoint = local;
        report_unusable_address(offer);
      }
    }
  }
  if (found.size() > 1) std::ranges::stable_sort(found, {}, &LabeledOffer::first);
  return found;
}

BackendIndex::PlacementEntry* BackendIndex::find_or_add(const PlacementQuery& query) {
  auto entry = placements_.find(query);
  if (entry == placements_.end()) {
    const Task& task = *query.task;
    Placement added{task.framework_id,        task.agent_id, task.agent_addresses,
                    task.agent_zone,          query.policy,  query.canary_percent,
                    std::string{query.source}};
    entry = placements_.try_emplace(std::move(added)).first;
    entry->second.is_local = is_local(entry->first);
    if (query.policy.locality == VipPolicy::Locality::direct_return) has_seen_direct_return_ = true;
  }
  return &*entry;
}

void BackendIndex::release(PlacementEntry* entry) {
  if (--entry->second.references == 0) placements_.erase(placements_.find(entry->first));
}

bool BackendIndex::is_local(const Placement& placement) const {
  return std::ranges::any_of(placement.agent_addresses,
                             [this](const IpAddress& address) { return node_.contains(address); });
}

void BackendIndex::set_node(std::set<IpAddress> addresses, const Listener& notify) {
  const std::set<IpAddress> former = std::exchange(node_, std::move(addresses));
  const auto has_changed = [&](const IpAddress& address) {
    return former.contains(address) != node_.contains(address);
  };
  std::set<const PlacementEntry*> affected;
  for (PlacementEntry& entry : placements_) {
    if (std::ranges::none_of(entry.first.agent_addresses, has_changed)) continue;
    entry.second.is_local = is_local(entry.first);
    affected.insert(&entry);
  }
  const auto ignore = [](const Offer&) {};
  visit_offers(affected, ignore, notify);
}

void BackendIndex::set_single_host(bool is_single_host, const Listener& notify) {
  if (std::exchange(is_single_host_, is_single_host) == is_single_host) return;
  std::set<const PlacementEntry*> affected;
  for (const PlacementEntry& entry : placements_) {
    if (std::ranges::any_of(entry.first.agent_addresses, &IpAddress::is_loopback)) {
      affected.insert(&entry);
    }
  }
  const auto report = [this](const Offer& offer) { report_unusable_address(offer); };
  visit_offers(affected, report, notify);
}

void BackendIndex::visit_offers(const std::set<const PlacementEntry*>& entries,
                                const std::function<void(const Offer&)>& visit,
                                const Listener& notify) const {
  if (entries.empty()) return;
  for (const auto& [label, offers] : offers_) {
    bool is_affected = false;
    for (const Offer& offer : offers) {
      if (!entries.contains(offer.entry)) continue;
      is_affected = true;
      visit(offer);
    }
    if (is_affected) notify(label, LabelEvent::changed);
  }
}

/// A loopback backend would send each client to its own host, and expose host-only services to
/// containers. It is accepted only if the cluster runs on one machine. DNS applies the same rule.
bool BackendIndex::is_usable(const Offer& offer) const {
  const IpAddress& address = offer.endpoint->address;
  if (address.is_unicast() && !address.is_loopback()) return true;
  return is_single_host_ && contains(offer.placement().agent_addresses, address);
}

void BackendIndex::report_unusable_address(const Offer& offer) const {
  if (!offer.endpoint || is_usable(offer)) return;
  const IpAddress& address = offer.endpoint->address;
  const Placement& placement = offer.placement();
  if (contains(placement.agent_addresses, address)) {  // one report for all of the agent's tasks
    return report_({"backend_address", "agent " + placement.agent.str(),
                    "tasks on this Mesos agent cannot be backends because its address " +
                        address.to_string() +
                        " is not reachable from other hosts; start the Mesos agent with --ip, or "
                        "with a --hostname that resolves to a routable address"});
  }
  report_({"backend_address", "task " + offer.task.str(),
           to_string(*offer.endpoint) + " cannot be a backend: " +
               (address.is_loopback() ? "a loopback address is not reachable from other hosts"
                                      : "the address is not a unicast address")});
}

}  // namespace muster::lb
