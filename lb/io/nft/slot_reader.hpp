#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/endpoint.hpp"
#include "base/io/netlink.hpp"
#include "base/result.hpp"
#include "lb/core/plan.hpp"
#include "lb/io/kernel/driver.hpp"

/// Reads slot maps in linear time. The kernel restarts its walk over a set for every 32 KiB of a
/// dump, so a dump takes quadratic time: 0.01 s for 10,000 slots, and 10 s for 300,000. A lookup by
/// key takes about 3 microseconds at any size, and the map `vips_*` determines the keys.
namespace muster::lb::nft {

/// Up to this many slots in one map, a dump is faster than lookups.
inline constexpr std::size_t kMaxDumpedSlots = 30'000;

enum class SlotAccess : std::uint8_t {
  dump,
  /// Finds only the slots that packets can select. It misses orphaned slots, such as those that a
  /// daemon was about to prune when it was killed.
  lookup,
};

/// Receives a message with elements of one map, in the format of a dump.
using ElementHandler = std::function<void(const netlink::Message&)>;

struct SlotMap {
  std::string_view table;
  Family family;
  Protocol protocol;
};

/// Reads the map `vips_*` and then the matching map `slots_*`, and returns the method that it used
/// for the slots. A handler may receive an element twice, and must not use the socket.
Result<SlotAccess> read_vips_and_slots(netlink::Socket& socket, const SlotMap& map,
                                       const ElementHandler& on_vips,
                                       const ElementHandler& on_slots);

/// Reads the slots of those `vips` that belong to `map`. The cost does not depend on other VIPs.
Result<SlotAccess> read_slots_of(netlink::Socket& socket, const SlotMap& map,
                                 const std::set<Vip>& vips, const ElementHandler& on_slots);

/// Reads one VIP's element of `vips_*` and its slots by key, including orphaned slots that closely
/// follow the selectable ones. Fails with ENOENT if one of the maps is missing.
Result<SlotAccess> read_vip_and_slots(netlink::Socket& socket, const SlotMap& map, const Vip& vip,
                                      const ElementHandler& on_vips,
                                      const ElementHandler& on_slots);

/// Fails with ENOENT if the set is missing. It reads no elements.
Result<void> check_set_exists(netlink::Socket& socket, Family family, std::string_view table,
                              const std::string& set);

/// Returns false only if the kernel confirms that the set `used_*` does not contain the VIP.
bool was_recently_used(netlink::Socket& socket, std::string_view table, const Vip& vip);

/// Returns true if the sets `used_tcp` have recorded a connection to an app's VIP within `period`,
/// or cannot be read. `period` must be shorter than kUsedTimeout.
bool may_have_tcp_connection_within(netlink::Socket& socket, const DriverConfig& config,
                                    Duration period);

/// Returns a DropSlot for each PutSlot in `commands` whose slot already exists in the kernel.
Result<std::vector<Command>> drop_conflicting_slots(netlink::Socket& socket, std::string_view table,
                                                    std::span<const Command> commands);

}  // namespace muster::lb::nft
