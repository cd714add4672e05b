#include "lb/core/direct_return.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

#include "lb/core/vip_table.hpp"

namespace muster::lb {
namespace {

/// Bounds the work for addresses that exceed a limit but still have relayed connections.
constexpr std::size_t kMaxRankedAddresses = 2 * kMaxReturnAddresses;
constexpr std::size_t kMaxRankedNodes = 64;

struct NodeTasks {
  std::set<TaskKey> serving;
  bool has_backend = false;  // a task that is still starting has none
  bool is_up = false;
};

std::optional<IpAddress> node_of(const BackendIndex::Offer& offer) {
  const std::vector<IpAddress>& addresses = offer.placement().agent_addresses;
  const auto found = std::ranges::find_if(addresses, &IpAddress::is_v4);
  return found == addresses.end() ? std::nullopt : std::optional{*found};
}

bool has_local_slot(const VipTable& table, const AppliedTable& applied, const Vip& vip) {
  const auto found = applied.find(vip);
  if (found == applied.end() || !found->second.selector) return false;
  const std::set<Endpoint> local = table.local_backends(vip);
  return !local.empty() && std::ranges::any_of(found->second.slots, [&local](const auto& slot) {
    return slot && local.contains(*slot);
  });
}

}  // namespace

std::optional<MasqueradeReason> find_unsupported(const VipTable& table, const Vip& vip,
                                                 const std::optional<Prefix>& vip_range) {
  if (vip.endpoint.address.is_v6()) return MasqueradeReason::ipv6;
  if (table.is_static(vip)) return MasqueradeReason::static_vip;
  if (vip_range && !vip_range->contains(vip.endpoint.address)) {
    return MasqueradeReason::outside_vip_range;
  }
  if (!table.canary_percents(vip).empty()) return MasqueradeReason::canary;
  return std::nullopt;
}

void ReturnPlanner::adopt(const std::set<Vip>& services, const std::set<IpAddress>& nodes,
                          TimePoint now) {
  for (const Vip& vip : services) services_.try_emplace(vip);
  for (const IpAddress& node : nodes) relayed_at_.try_emplace(node, now);
  adopted_nodes_ = nodes;
}

void ReturnPlanner::adopt_senders(const std::set<IpAddress>& senders, TimePoint now) {
  for (const IpAddress& node : senders) senders_[node] = now;
}

std::set<IpAddress> ReturnPlanner::senders() const {
  std::set<IpAddress> nodes;
  for (const auto& entry : senders_) nodes.insert(nodes.end(), entry.first);
  return nodes;
}

/// Returns the VIPs whose option is supported. The lowest addresses win, so that all nodes agree.
std::set<Vip> ReturnPlanner::select_requested(const VipTable& table) {
  modes_.clear();
  std::set<IpAddress> addresses;
  for (const Vip& vip : table.direct_return_vips()) {
    const auto reason = find_unsupported(table, vip, vip_range_);
    modes_[vip].reason = reason;
    if (reason) continue;
    addresses.insert(vip.endpoint.address);
    if (addresses.size() > kMaxReturnAddresses) addresses.erase(std::prev(addresses.end()));
  }
  std::set<Vip> requested;
  for (auto& [vip, mode] : modes_) {
    if (mode.reason) continue;
    if (addresses.contains(vip.endpoint.address)) {
      requested.insert(vip);
    } else {
      mode.reason = MasqueradeReason::too_many_addresses;
    }
  }
  return requested;
}

/// Adds to `requested` the former services that still have a task from their time with the option.
std::set<Vip> ReturnPlanner::update_services(const VipTable& table,
                                             const std::set<Vip>& requested) {
  std::set<Vip> services = requested;
  std::set<IpAddress> addresses;
  for (const Vip& vip : requested) {
    services_[vip] = table.tasks_of(vip);
    addresses.insert(vip.endpoint.address);
  }
  for (auto& [vip, tasks] : services_) {
    if (requested.contains(vip)) continue;
    const std::vector<TaskKey> current = table.tasks_of(vip);
    if (!tasks) tasks = current;
    std::erase_if(*tasks, [&current](const TaskKey& key) {
      return !std::ranges::binary_search(current, key);
    });
    if (tasks->empty() || addresses.size() >= kMaxRankedAddresses) continue;
    services.insert(vip);
    addresses.insert(vip.endpoint.address);
  }
  std::erase_if(services_,
                [&services](const auto& entry) { return !services.contains(entry.first); });
  return services;
}

std::optional<NodeTier> ReturnPlanner::tier_of(const IpAddress& node, const RelayNodes& nodes,
                                               TimePoint now) {
  const auto member = nodes.members.find(node);
  const auto known = relayed_at_.find(node);
  // Gossip may not tell a restarted daemon about a stopped one, whose kernel still relays.
  const bool can_relay = node == nodes.self              ? nodes.can_self_relay
                         : member != nodes.members.end() ? member->second
                                                         : known != relayed_at_.end();
  if (can_relay) {
    relayed_at_[node] = now;
    return NodeTier::relaying;
  }
  if (known != relayed_at_.end() && now - known->second < kFormerRelayTime) return NodeTier::former;
  return std::nullopt;
}

bool ReturnPlanner::has_current_rules(const IpAddress& node, const IpAddress& vip_address,
                                      const std::set<TaskKey>& serving, const RelayNodes& nodes,
                                      TimePoint now) {
  const bool is_running =
      node == nodes.self || (nodes.members.contains(node) && !nodes.stopped.contains(node));
  if (is_running || adopted_nodes_.contains(node)) {
    programmed_[{node, vip_address}] = {serving, now};
    return true;
  }
  const auto found = programmed_.find({node, vip_address});
  return found != programmed_.end() && found->second.serving == serving;
}

ReturnPlanner::Placement ReturnPlanner::place(const VipTable& table, const std::vector<Vip>& vips,
                                              const RelayNodes& nodes, TimePoint now) {
  Placement placement;
  std::map<IpAddress, NodeTasks> by_node;
  for (const Vip& vip : vips) {
    for (const BackendIndex::Offer& offer : table.offers_to(vip)) {
      const auto node = node_of(offer);
      if (!node) {
        if (offer.endpoint)
          placement.obstacle = ReturnMode{MasqueradeReason::task_node_cannot_relay};
        continue;
      }
      NodeTasks& tasks = by_node[*node];
      tasks.has_backend = tasks.has_backend || (offer.endpoint && !offer.host_down);
      tasks.is_up = tasks.is_up || !offer.host_down;
      if (offer.preference == TaskPreference::serving) {
        tasks.serving.insert({offer.placement().framework, offer.task});
      }
    }
  }
  for (const auto& [node, tasks] : by_node) {
    const auto tier = tier_of(node, nodes, now);
    // Outdated rules change only the mode. The nodes need not agree on that, unlike on the ranking.
    const bool is_current =
        has_current_rules(node, vips.front().endpoint.address, tasks.serving, nodes, now);
    if ((tier != NodeTier::relaying || !is_current) && tasks.has_backend && !placement.obstacle) {
      placement.obstacle = ReturnMode{MasqueradeReason::task_node_cannot_relay, node};
    }
    if (!tier || placement.ranking.size() == kMaxRankedNodes) continue;
    placement.ranking.push_back({node, static_cast<std::uint32_t>(tasks.serving.size()),
                                 tasks.is_up ? *tier : NodeTier::host_down});
  }
  if (by_node.size() > kMaxReturnNodes)
    placement.obstacle = ReturnMode{MasqueradeReason::too_many_nodes};
  if (!nodes.can_self_relay) placement.obstacle = ReturnMode{MasqueradeReason::cannot_relay};
  return placement;
}

ReturnPlan ReturnPlanner::plan(const VipTable& table, const AppliedTable& applied,
                               const RelayNodes& nodes, TimePoint now) {
  for (const auto& [node, can_relay] : nodes.members) {
    if (can_relay) senders_[node] = now;
  }
  std::erase_if(senders_,
                [now](const auto& entry) { return now - entry.second >= kFormerRelayTime; });
  std::erase_if(programmed_, [now](const auto& entry) {
    return now - entry.second.seen_at >= kStoppedRelayTime;
  });
  const std::set<Vip> requested = select_requested(table);
  ReturnPlan plan{.services = update_services(table, requested)};
  // An ICMP error has no port, so all services of an address share one ranking.
  std::map<IpAddress, std::vector<Vip>> by_address;
  for (const Vip& vip : plan.services) by_address[vip.endpoint.address].push_back(vip);
  std::set<IpAddress> ranked;
  for (const auto& [address, vips] : by_address) {
    Placement placement = place(table, vips, nodes, now);
    for (const Vip& vip : vips) {
      if (has_local_slot(table, applied, vip)) plan.served.insert(vip);
      if (!requested.contains(vip)) continue;
      // Without a usable task, this node's own rules refuse the connection immediately.
      const auto slots = applied.find(vip);
      const bool has_slots = slots != applied.end() && slots->second.selector;
      modes_[vip] = placement.obstacle.value_or(has_slots ? ReturnMode{}
                                                          : ReturnMode{MasqueradeReason::pending});
      if (modes_[vip].is_direct()) plan.direct.insert(vip);
    }
    for (const RankedNode& node : placement.ranking) ranked.insert(node.address);
    plan.rankings.emplace(address, std::move(placement.ranking));
  }
  std::erase_if(relayed_at_,
                [&ranked](const auto& entry) { return !ranked.contains(entry.first); });
  adopted_nodes_.clear();
  return plan;
}

}  // namespace muster::lb
