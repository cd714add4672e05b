#pragma once

#include <atomic>
#include <mutex>

#include "lb/io/kernel/removed_slots.hpp"
#include "lb/io/kernel/unanswered.hpp"
#include "lb/io/nft/schema.hpp"

namespace muster::lb {

/// Everything that both the nft driver's writer and its reader use.
struct NftSharedState {
  // These are constant once the driver is open.
  DriverConfig config;
  bool is_host = true;  // false in a served namespace
  bool syn_failover = true;
  bool events = true;

  std::atomic<bool> minimal_events = false;  // each read updates it
  std::atomic<std::size_t> vip_count = 0;    // approximate
  /// The sets `used_*` may have lost the connections before this time.
  std::atomic<TimePoint> used_sets_valid_since;
  /// The number of slot maps that were read by key, and so without their orphaned slots.
  std::atomic<std::uint64_t> lookup_reads = 0;
  /// Held during a commit, so that the reader never sees a slot disappear without its final value.
  std::mutex removed_mutex;
  RemovedSlots removed;

  /// The setting is per namespace, and the daemon can read only its own.
  bool allows_minimal_events() const {
    return syn_failover && events && is_host && are_conntrack_events_off();
  }
  nft::SchemaOptions schema_of(Family family) const {
    return {.table = config.table,
            .family = family,
            .range = config.range(family),
            .syn_failover = syn_failover,
            .events = events,
            .minimal_events = minimal_events,
            .is_masquerade_hook_optional = is_host};
  }
};

/// See open_nft_driver() for `only_vip`.
std::unique_ptr<DriverReader> make_nft_reader(std::shared_ptr<NftSharedState> shared,
                                              netlink::Socket socket, std::optional<Vip> only_vip);

}  // namespace muster::lb
