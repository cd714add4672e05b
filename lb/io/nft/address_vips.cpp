#include "lb/io/nft/address_vips.hpp"

#include <variant>

namespace muster::lb::nft {

bool AddressVips::is_tracked(const Vip& vip) const {
  const IpAddress& address = vip.endpoint.address;
  return address.family() == range_.address.family() && !range_.contains(address);
}

void AddressVips::reset(const AppliedTable& table) {
  balanced_.clear();
  refused_.clear();
  for (const auto& [vip, applied] : table) {
    if (!is_tracked(vip)) continue;
    if (applied.selector) balanced_.insert(vip);
    if (applied.refuses) refused_.insert(vip);
  }
}

bool AddressVips::apply(std::span<const Command> commands) {
  bool changed = false;
  const auto add = [&](std::set<Vip>& vips, const Vip& vip) {
    if (is_tracked(vip) && vips.insert(vip).second) changed = true;
  };
  const auto remove = [&](std::set<Vip>& vips, const Vip& vip) {
    if (vips.erase(vip) > 0) changed = true;
  };
  for (const Command& command : commands) {
    if (const auto* put = std::get_if<PutSelector>(&command)) add(balanced_, put->vip);
    if (const auto* drop = std::get_if<DropSelector>(&command)) remove(balanced_, drop->vip);
    if (const auto* put = std::get_if<PutRefusal>(&command)) add(refused_, put->vip);
    if (const auto* drop = std::get_if<DropRefusal>(&command)) remove(refused_, drop->vip);
  }
  return changed;
}

std::set<IpAddress> AddressVips::addresses() const {
  std::set<IpAddress> result;
  for (const Vip& vip : balanced_) result.insert(vip.endpoint.address);
  for (const Vip& vip : refused_) result.insert(vip.endpoint.address);
  return result;
}

}  // namespace muster::lb::nft
