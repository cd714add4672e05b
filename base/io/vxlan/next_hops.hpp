#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "base/io/netlink.hpp"
#include "base/result.hpp"
#include "base/vxlan.hpp"

/// The neighbor and FDB entries that lead from a VXLAN device to other nodes.
namespace muster::vxlan {

/// Both lists are sorted and have no duplicates.
struct NextHops {
  std::vector<Neighbor> neighbors;
  std::vector<FdbEntry> fdb_entries;
};

/// Refers to the lists of a NextHops, or of another type with the same members.
struct NextHopsView {
  template <class Lists>
  explicit NextHopsView(const Lists& lists)
      : neighbors{lists.neighbors}, fdb_entries{lists.fdb_entries} {}

  std::span<const Neighbor> neighbors;
  std::span<const FdbEntry> fdb_entries;
};

/// Reads the permanent entries of the device. Errors are the kernel's.
Result<NextHops> read_next_hops(netlink::Socket& socket, std::uint32_t device);

/// Appends the messages that add or replace entries. Returns their number.
std::size_t write_missing_next_hops(netlink::Writer& out, netlink::Socket& socket,
                                    std::uint32_t device, NextHopsView current,
                                    NextHopsView wanted);
/// Appends the messages that delete the entries that `wanted` does not replace. Returns their
/// number.
std::size_t write_stale_next_hops(netlink::Writer& out, netlink::Socket& socket,
                                  std::uint32_t device, NextHopsView current, NextHopsView wanted);

}  // namespace muster::vxlan
