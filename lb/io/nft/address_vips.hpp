#pragma once

#include <optional>
#include <set>
#include <span>

#include "base/prefix.hpp"
#include "lb/core/plan.hpp"
#include "lb/io/nft/schema.hpp"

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

/// Appends the message that adds the port of `vip` to the set kOutsidePortsSet, if it belongs
/// there.
void write_outside_port(netlink::Writer& out, netlink::Socket& socket, const SchemaOptions& options,
                        const Vip& vip);
OptionalRules rules_needed_by(const SchemaOptions& options, const std::set<Vip>& vips);
/// Returns the optional rules that the kernel's table is meant to have.
Result<OptionalRules> read_optional_rules(netlink::Socket& socket, const SchemaOptions& options);
/// Appends the `needed` rules that the kernel's table does not have yet.
Result<void> write_missing_rules(netlink::Writer& out, netlink::Socket& socket,
                                 const SchemaOptions& options, const OptionalRules& needed);
/// Returns true if kOutsidePortsSet contains the port of each of `vips` that is outside the VIP
/// range.
bool has_outside_ports(netlink::Socket& socket, const SchemaOptions& options,
                       const AppliedTable& vips);

}  // namespace muster::lb::nft
