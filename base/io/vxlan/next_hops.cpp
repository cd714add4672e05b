#include "base/io/vxlan/next_hops.hpp"

#include <algorithm>
#include <sys/socket.h>

#include <linux/neighbour.h>

#include "base/io/rtnetlink.hpp"

namespace muster::vxlan {
namespace {

constexpr std::uint16_t kAdd = NLM_F_CREATE | NLM_F_REPLACE;

std::uint16_t flags_of(bool add) {
  return add ? NLM_F_REQUEST | kAdd : NLM_F_REQUEST;
}

Mac mac_of(netlink::Bytes bytes) {
  Mac mac{};
  if (bytes.size() == mac.size()) std::copy(bytes.begin(), bytes.end(), mac.begin());
  return mac;
}

template <class T>
void sort_unique(std::vector<T>& list) {
  std::ranges::sort(list);
  list.erase(std::unique(list.begin(), list.end()), list.end());
}

/// Reads permanent neighbor entries, or FDB entries if `family` is AF_BRIDGE.
Result<void> read_neighbors(netlink::Socket& socket, std::uint8_t family, std::uint32_t index,
                            NextHops& out) {
  ndmsg header{};
  header.ndm_family = family;
  if (family == AF_BRIDGE) header.ndm_ifindex = static_cast<int>(index);
  netlink::Writer query;
  query.begin(RTM_GETNEIGH, NLM_F_REQUEST | NLM_F_DUMP, socket.next_sequence(), header);
  if (family != AF_BRIDGE) query.u32(NDA_IFINDEX, index);
  query.end();
  // The caller removes the duplicates of a repeated dump.
  const auto done = socket.dump(
      query.bytes(), [] {},
      [&](const netlink::Message& message) {
        const auto entry = message.fixed<ndmsg>();
        const netlink::Bytes attributes = message.attributes(sizeof(ndmsg));
        const auto address = rtnl::parse_address(netlink::find(attributes, NDA_DST).value);
        if (!entry || entry->ndm_ifindex != static_cast<int>(index) || !address) return;
        const Mac mac = mac_of(netlink::find(attributes, NDA_LLADDR).value);
        if (family == AF_BRIDGE) {
          out.fdb_entries.push_back({mac, *address});
        } else if ((entry->ndm_state & NUD_PERMANENT) != 0 && !address->is_multicast()) {
          out.neighbors.push_back({*address, mac});
        }
      });
  return !done && rtnl::is_unsupported(done.error()) ? Result<void>{} : done;
}

void write_fdb_entry(netlink::Writer& out, netlink::Socket& socket, std::uint32_t index,
                     const FdbEntry& entry, bool add) {
  ndmsg header{};
  header.ndm_family = AF_BRIDGE;
  header.ndm_ifindex = static_cast<int>(index);
  header.ndm_state = NUD_PERMANENT | NUD_NOARP;
  header.ndm_flags = NTF_SELF;
  out.begin(add ? RTM_NEWNEIGH : RTM_DELNEIGH, flags_of(add), socket.next_sequence(), header);
  out.attribute(NDA_LLADDR, entry.mac);
  out.attribute(NDA_DST, entry.node.octets());
  out.end();
}

}  // namespace

Result<NextHops> read_next_hops(netlink::Socket& socket, std::uint32_t device) {
  NextHops found;
  for (const int family : {AF_INET, AF_INET6, AF_BRIDGE}) {
    const auto done = read_neighbors(socket, static_cast<std::uint8_t>(family), device, found);
    if (!done) return done.error();
  }
  sort_unique(found.neighbors);
  sort_unique(found.fdb_entries);
  return found;
}

std::size_t write_missing_next_hops(netlink::Writer& out, netlink::Socket& socket,
                                    std::uint32_t device, NextHopsView current,
                                    NextHopsView wanted) {
  std::size_t count = 0;
  for (const Neighbor& one : wanted.neighbors) {
    if (std::ranges::binary_search(current.neighbors, one)) continue;
    rtnl::write_neighbor(out, socket, RTM_NEWNEIGH, device, one.address, one.mac);
    ++count;
  }
  for (const FdbEntry& one : wanted.fdb_entries) {
    if (std::ranges::binary_search(current.fdb_entries, one)) continue;
    write_fdb_entry(out, socket, device, one, true);
    ++count;
  }
  return count;
}

std::size_t write_stale_next_hops(netlink::Writer& out, netlink::Socket& socket,
                                  std::uint32_t device, NextHopsView current, NextHopsView wanted) {
  std::size_t count = 0;
  for (const FdbEntry& one : current.fdb_entries) {
    if (std::ranges::binary_search(wanted.fdb_entries, one.mac, {}, &FdbEntry::mac)) continue;
    write_fdb_entry(out, socket, device, one, false);
    ++count;
  }
  for (const Neighbor& one : current.neighbors) {
    if (std::ranges::binary_search(wanted.neighbors, one.address, {}, &Neighbor::address)) continue;
    rtnl::write_neighbor(out, socket, RTM_DELNEIGH, device, one.address, one.mac);
    ++count;
  }
  return count;
}

}  // namespace muster::vxlan
