// The part of VipTable about addresses: which Vips a label is, and who has one that more than one
// declaration claims.

#include <iterator>
#include <string>
#include <utility>

#include "base/external_vip.hpp"
#include "lb/core/vip_table.hpp"

namespace muster::lb {

std::string_view VipTable::whose(const VipLabel& label) const {
  const auto* address = std::get_if<IpAddress>(&label.host);
  if (address == nullptr) return {};
  if (const auto found = holders_.find(*address); found != holders_.end()) {
    const Holders& holders = found->second;
    if (holders.machines > 0) return "the address belongs to a host in the cluster";
    if (holders.names > 0) return "the address is allocated to a named VIP";
    if (holders.schedulers > 0) return "the address belongs to the scheduler of a framework";
    return "the address belongs to a backend of a static VIP";
  }
  if (node_.contains(*address)) return "the address belongs to this node";
  return reserved_.reason_for(*address);
}

std::vector<Vip> VipTable::set_reserved(ReservedAddresses reserved) {
  std::vector<VipLabel> affected;
  for (const auto& [label, offers] : declared_) {
    const auto* address = std::get_if<IpAddress>(&label.host);
    if (address == nullptr) break;  // Addresses sort before names.
    if (reserved.reason_for(*address).empty() != reserved_.reason_for(*address).empty()) {
      affected.push_back(label);
    }
  }
  std::set<Vip> touched;
  for (const VipLabel& label : affected) disown(label, touched);
  reserved_ = std::move(reserved);
  for (const VipLabel& label : affected) own(label, touched);
  return {touched.begin(), touched.end()};
}

void VipTable::count_servers(const ClusterDelta& delta, std::set<Vip>& touched) {
  const auto count_scheduler = [&](const std::shared_ptr<const Framework>& framework, bool more) {
    if (framework == nullptr || !framework->endpoint) return;
    count_holder(framework->endpoint->address, &Holders::schedulers, more, touched);
  };
  for (const auto& change : delta.frameworks) {
    count_scheduler(change.after, true);
    count_scheduler(change.before, false);
  }
  const auto count_backend = [&](const std::shared_ptr<const Task>& task, bool more) {
    if (task == nullptr || task->framework_id.str() != kExternalFramework) return;
    for (const IpAddress& address : task->addresses) {
      count_holder(address, &Holders::static_backends, more, touched);
    }
  };
  for (const auto& change : delta.tasks) {
    count_backend(change.after, true);
    count_backend(change.before, false);
  }
}

std::vector<Vip> VipTable::vips_of(const VipLabel& label) const {
  std::vector<Vip> found;
  if (const auto* address = std::get_if<IpAddress>(&label.host)) {
    // A loopback Vip would need route_localnet, which opens 127/8 to the network.
    if (address->is_unicast() && !address->is_loopback() && whose(label).empty()) {
      found.push_back({label.protocol, {*address, label.port}});
    }
    return found;
  }
  const VipName& name = std::get<VipName>(label.host);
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

bool VipTable::is_former(const VipLabel& label, const Vip& vip) const {
  const auto* name = std::get_if<VipName>(&label.host);
  if (name == nullptr || !former_.contains(*name)) return false;
  const auto now = allocations_.find(*name);
  const IpAddress& at = vip.endpoint.address;
  return now == allocations_.end() || (now->second.v4 != at && now->second.v6 != at);
}

void VipTable::own(const VipLabel& label, std::set<Vip>& touched) {
  if (const std::string_view taken = whose(label); !taken.empty()) {
    problem({"vip_address", to_string(Endpoint{std::get<IpAddress>(label.host), label.port}),
             "the VIP is ignored because " + std::string{taken} +
                 "; use a named VIP or an unused address"});
  }
  for (const Vip& vip : vips_of(label)) {
    if (owners_.size() >= kMaxVips && !owners_.contains(vip)) {
      problem({"vip_limit", to_string(vip),
               "the VIP is ignored because the limit of " + std::to_string(kMaxVips) +
                   " VIPs has been reached"});
      left_out_.insert(label);
      continue;
    }
    auto& owners = owners_[vip];
    const bool former = is_former(label, vip);
    owners.emplace(std::pair{former, label}, &declared_.at(label));
    if (owners.size() > 1 && !former && !std::next(owners.begin())->first.first) {
      problem(
          {"vip_conflict", to_string(vip),
           "several labels or static VIPs declare this VIP; only the first declaration is used"});
    }
    touched.insert(vip);
  }
}

void VipTable::disown(const VipLabel& label, std::set<Vip>& touched) {
  left_out_.erase(label);
  for (const Vip& vip : vips_of(label)) {
    const auto owned = owners_.find(vip);
    if (owned == owners_.end()) continue;
    owned->second.erase({is_former(label, vip), label});
    if (owned->second.empty()) owners_.erase(owned);
    touched.insert(vip);
  }
}

template <class Update>
void VipTable::relabel(const decltype(VipLabel::host)& host, std::set<Vip>& touched,
                       Update update) {
  std::vector<VipLabel> labels;
  for (auto at = declared_.lower_bound({host, *Port::from(1), Protocol::tcp});
       at != declared_.end() && at->first.host == host; ++at) {
    labels.push_back(at->first);
  }
  for (const VipLabel& label : labels) disown(label, touched);
  update();
  for (const VipLabel& label : labels) own(label, touched);
}

void VipTable::count_holder(const IpAddress& address, std::size_t Holders::*kind, bool more,
                            std::set<Vip>& touched) {
  const auto known = holders_.find(address);
  Holders holders = known != holders_.end() ? known->second : Holders{};
  std::size_t& count = holders.*kind;
  if (!more && count == 0) return;
  count = more ? count + 1 : count - 1;
  if (known == holders_.end()) {
    relabel(address, touched, [&] { holders_.emplace(address, holders); });
  } else if (holders == Holders{}) {
    relabel(address, touched, [&] { holders_.erase(known); });
  } else {
    known->second = holders;
  }
}

void VipTable::set_own(const IpAddress& address, bool own, std::set<Vip>& touched) {
  relabel(address, touched, [&] {
    if (own) {
      node_.insert(address);
    } else {
      node_.erase(address);
    }
  });
}

void VipTable::apply_allocation(const Change<VipAllocation>& change, std::set<Vip>& touched) {
  if (!change.before && !change.after) return;
  const VipName name = change.after ? change.after->name : change.before->name;
  const auto count = [&](const VipAllocation& allocation, bool more) {
    for (const auto& address : {allocation.v4, allocation.v6}) {
      if (address) count_holder(*address, &Holders::names, more, touched);
    }
  };
  if (change.after) count(*change.after, true);
  relabel(name, touched, [&] {
    if (change.after) {
      allocations_.insert_or_assign(name, *change.after);
    } else {
      allocations_.erase(name);
    }
  });
  if (change.before) count(*change.before, false);
}

void VipTable::apply_former(const Change<FormerVip>& change, std::set<Vip>& touched) {
  if (!change.before && !change.after) return;
  const VipName name = change.after ? change.after->name : change.before->name;
  relabel(name, touched, [&] {
    if (change.after) {
      former_.insert_or_assign(name, change.after->addresses);
    } else {
      former_.erase(name);
    }
  });
}

}  // namespace muster::lb
