#pragma once

#include <map>
#include <set>
#include <span>
#include <string_view>

#include "lb/core/connection_sample.hpp"
#include "lb/io/nft/schema.hpp"

/// Counts the open connections of the VIPs with the policy least_connections.
///
/// Such a VIP uses a size class of the policy `random`, and is also in the set `counted_vips`.
namespace muster::lb::nft {

/// A dump takes quadratic time, about half a second at this size. Further connections pass
/// uncounted.
inline constexpr std::uint32_t kMaxCountedElements = 65'536;

/// Appends the sets, chains and rules. A table has them only while it has such a VIP.
void write_counting_rules(netlink::Writer& out, netlink::Socket& socket,
                          const SchemaOptions& options);
bool has_counting_rules(netlink::Socket& socket, const SchemaOptions& options);

/// Fills in `state.counted_vips` for one family, and corrects the selectors of those VIPs.
Result<void> read_counted_vips(netlink::Socket& socket, const SchemaOptions& options,
                               KernelState& state);

Result<ConnectionSamples> sample_connections(netlink::Socket& socket, std::string_view table);

/// The change of one table's counted VIPs that a transaction needs.
class CountedVipsChange {
 public:
  CountedVipsChange(const CountedVips& before, Family family, std::span<const Command> commands);

  /// Appends the change, including the creation or removal of the rules.
  void write(netlink::Writer& out, netlink::Socket& socket, const SchemaOptions& options) const;
  /// Call it after the kernel has accepted the transaction.
  void apply_to(CountedVips& counted) const;

 private:
  Family family_;
  std::set<Vip> added_;
  std::set<Vip> removed_;
  bool had_rules_;
  bool needs_rules_ = false;
};

}  // namespace muster::lb::nft
