#include "lb/core/vip_addresses.hpp"

#include <algorithm>
#include <iterator>
#include <variant>

#include "base/task_origin.hpp"

namespace muster::lb {
namespace {

/// Counts the new value before the old one, so that an address that stays is never unused.
template <class T, class Count>
void count_change(const Change<T>& change, Count count) {
  if (change.after) count(*change.after, true);
  if (change.before) count(*change.before, false);
}

VipLabel lowest_label(const decltype(VipLabel::host)& host) {
  return {host, *Port::from(1), Protocol::tcp};
}

}  // namespace

void VipAddresses::add(const VipLabel& label, std::set<Vip>& touched) {
  if (const std::string_view reason = rejection_reason(label); !reason.empty()) {
    report_({"vip_address", to_string(Endpoint{std::get<IpAddress>(label.host), label.port}),
             "the VIP is ignored because " + std::string{reason} +
                 "; use a named VIP or an unused address"});
    rejected_.insert(label);
  }
  bool has_v4 = false;
  bool has_v6 = false;
  for (const Vip& vip : vips_of(label)) {
    if (claims_.size() >= kMaxVips && !claims_.contains(vip)) {
      report_({"vip_limit", to_string(vip),
               "the VIP is ignored because the limit of " + std::to_string(kMaxVips) +
                   " VIPs has been reached"});
      excluded_.insert(label);
      continue;
    }
    auto& claims = claims_[vip];
    const bool former = is_former(label, vip);
    claims.emplace(ClaimKey{former, label}, &*labels_.find(label));
    if (claims.size() > 1 && !former && !std::next(claims.begin())->first.first) {
      report_(
          {"vip_conflict", to_string(vip),
           "several labels or static VIPs declare this VIP; only the first declaration is used"});
    }
    touched.insert(vip);
    (vip.endpoint.address.is_v4() ? has_v4 : has_v6) = true;
  }
  if (has_v4 && has_v6) dual_stack_.insert(label);
}

void VipAddresses::remove(const VipLabel& label, std::set<Vip>& touched) {
  dual_stack_.erase(label);
  excluded_.erase(label);
  rejected_.erase(label);
  for (const Vip& vip : vips_of(label)) {
    const auto claims = claims_.find(vip);
    if (claims == claims_.end()) continue;
    claims->second.erase({is_former(label, vip), label});
    if (claims->second.empty()) claims_.erase(claims);
    touched.insert(vip);
  }
}

void VipAddresses::add_excluded(std::set<Vip>& touched) {
  while (!excluded_.empty() && claims_.size() < kMaxVips) {
    add(excluded_.extract(excluded_.begin()).value(), touched);
  }
}

template <class Update>
void VipAddresses::resolve_again(const Host& host, std::set<Vip>& touched, Update update) {
  const auto first = labels_.lower_bound(lowest_label(host));
  auto last = first;
  for (; last != labels_.end() && last->first.host == host; ++last) remove(last->first, touched);
  update();
  for (auto entry = first; entry != last; ++entry) add(entry->first, touched);
}

void VipAddresses::apply(const ClusterDelta& delta, std::set<Vip>& touched) {
  count_servers(delta, touched);
  for (const auto& change : delta.vips) apply_allocation(change, touched);
  for (const auto& change : delta.former_vips) apply_former(change, touched);
}

void VipAddresses::count_servers(const ClusterDelta& delta, std::set<Vip>& touched) {
  for (const auto& change : delta.agents) {
    count_change(change, [&](const Agent& agent, bool is_added) {
      for (const IpAddress& address : agent.addresses) {
        count_user(address, &Users::hosts, is_added, touched);
      }
    });
  }
  for (const auto& change : delta.masters) {
    count_change(change, [&](const Master& master, bool is_added) {
      count_user(master.endpoint.address, &Users::hosts, is_added, touched);
    });
  }
  for (const auto& change : delta.frameworks) {
    count_change(change, [&](const Framework& framework, bool is_added) {
      if (!framework.endpoint) return;
      count_user(framework.endpoint->address, &Users::schedulers, is_added, touched);
    });
  }
  for (const auto& change : delta.tasks) {
    count_change(change, [&](const Task& task, bool is_added) {
      if (has_agent(task)) return;
      for (const IpAddress& address : task.addresses) {
        count_user(address, &Users::static_backends, is_added, touched);
      }
    });
  }
}

void VipAddresses::count_user(const IpAddress& address, std::size_t Users::*kind, bool is_added,
                              std::set<Vip>& touched) {
  const auto known = users_.find(address);
  Users users = known != users_.end() ? known->second : Users{};
  std::size_t& count = users.*kind;
  if (!is_added && count == 0) return;
  count = is_added ? count + 1 : count - 1;
  if (known == users_.end()) {
    resolve_again(address, touched, [&] { users_.emplace(address, users); });
  } else if (users == Users{}) {
    resolve_again(address, touched, [&] { users_.erase(known); });
  } else {
    known->second = users;
  }
}

void VipAddresses::apply_allocation(const Change<VipAllocation>& change, std::set<Vip>& touched) {
  if (!change.before && !change.after) return;
  const VipName name = change.after ? change.after->name : change.before->name;
  const auto count = [&](const VipAllocation& allocation, bool is_added) {
    for (const auto& address : {allocation.v4, allocation.v6}) {
      if (address) count_user(*address, &Users::names, is_added, touched);
    }
  };
  if (change.after) count(*change.after, true);
  resolve_again(name, touched, [&] {
    if (change.after) {
      allocations_.insert_or_assign(name, *change.after);
    } else {
      allocations_.erase(name);
    }
  });
  if (change.before) count(*change.before, false);
}

void VipAddresses::apply_former(const Change<FormerVip>& change, std::set<Vip>& touched) {
  if (!change.before && !change.after) return;
  const VipName name = change.after ? change.after->name : change.before->name;
  resolve_again(name, touched, [&] {
    if (change.after) {
      former_.insert_or_assign(name, change.after->addresses);
    } else {
      former_.erase(name);
    }
  });
}

void VipAddresses::set_node_address(const IpAddress& address, bool is_present,
                                    std::set<Vip>& touched) {
  resolve_again(address, touched, [&] {
    if (is_present) {
      node_.insert(address);
    } else {
      node_.erase(address);
    }
  });
}

void VipAddresses::set_reserved(ReservedAddresses reserved, std::set<Vip>& touched) {
  std::vector<VipLabel> affected;
  for (const auto& [label, offers] : labels_) {
    const auto* address = std::get_if<IpAddress>(&label.host);
    if (address == nullptr) break;  // addresses sort before names
    if (reserved.reason_for(*address).empty() != reserved_.reason_for(*address).empty()) {
      affected.push_back(label);
    }
  }
  for (const VipLabel& label : affected) remove(label, touched);
  reserved_ = std::move(reserved);
  for (const VipLabel& label : affected) add(label, touched);
}

bool VipAddresses::is_cluster_host(const IpAddress& address) const {
  const auto users = users_.find(address);
  return users != users_.end() && users->second.hosts > 0;
}

std::string_view VipAddresses::rejection_reason(const VipLabel& label) const {
  const auto* address = std::get_if<IpAddress>(&label.host);
  if (address == nullptr) return {};
  if (address->is_link_local())
    return "the address is link-local, and hosts use those for local services";
  if (const auto found = users_.find(*address); found != users_.end()) {
    const Users& users = found->second;
    if (users.hosts > 0) return "the address belongs to a host in the cluster";
    if (users.names > 0) return "the address is allocated to a named VIP";
    if (users.schedulers > 0) return "the address belongs to the scheduler of a framework";
    return "the address belongs to a backend of a static VIP";
  }
  if (node_.contains(*address)) return "the address belongs to this node";
  return reserved_.reason_for(*address);
}

std::vector<Vip> VipAddresses::vips_of(const VipLabel& label) const {
  std::vector<Vip> found;
  if (const auto* address = std::get_if<IpAddress>(&label.host)) {
    // A loopback VIP would need route_localnet, which opens 127/8 to the network.
    if (address->is_unicast() && !address->is_loopback() && rejection_reason(label).empty()) {
      found.push_back({label.protocol, {*address, label.port}});
    }
    return found;
  }
  const auto& name = std::get<VipName>(label.host);
  if (const auto allocation = allocations_.find(name); allocation != allocations_.end()) {
    for (const auto& address : {allocation->second.v4, allocation->second.v6}) {
      if (address) found.push_back({label.protocol, {*address, label.port}});
    }
  }
  if (const auto former = former_.find(name); former != former_.end()) {
    for (const IpAddress& address : former->second) {
      found.push_back({label.protocol, {address, label.port}});
    }
  }
  return found;
}

bool VipAddresses::is_former(const VipLabel& label, const Vip& vip) const {
  const auto* name = std::get_if<VipName>(&label.host);
  if (name == nullptr || !former_.contains(*name)) return false;
  const auto current = allocations_.find(*name);
  const IpAddress& address = vip.endpoint.address;
  return current == allocations_.end() ||
         (current->second.v4 != address && current->second.v6 != address);
}

std::vector<Vip> VipAddresses::vips() const {
  std::vector<Vip> all;
  all.reserve(claims_.size());
  for (const auto& entry : claims_) all.push_back(entry.first);
  std::ranges::sort(all);
  return all;
}

std::vector<Vip> VipAddresses::vips_of_host(const std::string& host) const {
  const auto address = IpAddress::parse(host);
  const Host first = address ? Host{*address} : Host{VipName{host}};
  const Host last = address ? first : Host{VipName{host + '/'}};  // the character after the dot
  std::set<Vip> found;
  for (auto entry = labels_.lower_bound(lowest_label(first));
       entry != labels_.end() && entry->first.host <= last; ++entry) {
    for (const Vip& vip : vips_of(entry->first)) {
      if (is_declared(vip)) found.insert(vip);
    }
  }
  return {found.begin(), found.end()};
}

}  // namespace muster::lb
