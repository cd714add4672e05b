#pragma once

#include <optional>
#include <set>
#include <span>

#include "base/prefix.hpp"
#include "lb/core/plan.hpp"

namespace muster::lb::nft {

/// Tracks the VIPs in the kernel that are outside one family's VIP range, and therefore not covered
/// by the route to that range.
class AddressVips {
 public:
  explicit AddressVips(const Prefix& range) : range_{range} {}

  void reset(const AppliedTable& table);
  /// Returns true if a VIP was added or removed.
  bool apply(std::span<const Command> commands);
  std::set<IpAddress> addresses() const;

 private:
  bool is_tracked(const Vip& vip) const;

  Prefix range_;
  std::set<Vip> balanced_;
  std::set<Vip> refused_;
};

}  // namespace muster::lb::nft
