#include <algorithm>
#include <sys/socket.h>

#include <linux/neighbour.h>

#include "network/io/overlay/tunnel.hpp"
#include "network/io/overlay/tunnel_messages.hpp"

// Reads and writes the device's addresses, neighbor entries, FDB entries and routes.
namespace muster::network::tunnel {
namespace {

/// The lowest precedence, so that the route can coexist with an operator's route for the range.
constexpr std::uint32_t kUnreachableMetric = 0x7FFFFFFF;
constexpr std::uint32_t kDefaultMetric6 = 1024;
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
void sort_entries(std::vector<T>& list) {
  std::ranges::sort(list);
  list.erase(std::unique(list.begin(), list.end()), list.end());
}

TunnelRoute to_tunnel_route(const rtnl::Route& entry, std::uint32_t index) {
  TunnelRoute route{.to = entry.destination, .gateway = {}, .source = {}, .mtu = 0};
  route.unreachable = entry.type == RTN_UNREACHABLE;
  if (route.unreachable) return route;
  const bool is_default = entry.destination.address.is_v6() && entry.metric == kDefaultMetric6;
  route.metric = is_default ? 0 : entry.metric;
  if (entry.type == RTN_BLACKHOLE) return route;
  route.gateway = entry.gateway;
  route.source = entry.source;
  route.mtu = entry.mtu;
  route.device = entry.link == index && entry.gateway ? 0 : entry.link;
  return route;
}

/// Reads permanent neighbor entries, or FDB entries if `family` is AF_BRIDGE.
Result<void> read_neighbors(netlink::Socket& socket, std::uint8_t family, std::uint32_t index,
                            TunnelPlan& out) {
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

}  // namespace

Result<void> read_entries(netlink::Socket& socket, std::uint32_t index, TunnelPlan& out) {
  out.addresses.clear();
  out.neighbors.clear();
  out.fdb_entries.clear();
  out.routes.clear();
  for (const Family family : {Family::v4, Family::v6}) {
    const auto addresses = rtnl::addresses(socket, family, index);
    const auto routes = rtnl::routes(socket, family, {.protocol = kRouteProtocol});
    if (!addresses || !routes) return addresses ? routes.error() : addresses.error();
    for (const rtnl::Address& one : *addresses) {
      if (one.link == index && !one.address.is_link_local()) out.addresses.push_back(one.address);
    }
    for (const rtnl::Route& route : *routes) {
      if (route.destination.length > 0) out.routes.push_back(to_tunnel_route(route, index));
    }
    if (auto done = read_neighbors(socket, rtnl::address_family(family), index, out); !done) {
      return done;
    }
  }
  if (auto done = read_neighbors(socket, AF_BRIDGE, index, out); !done) return done;
  sort_entries(out.addresses);
  sort_entries(out.neighbors);
  sort_entries(out.fdb_entries);
  sort_entries(out.routes);
  return {};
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

void write_route(netlink::Writer& out, netlink::Socket& socket, std::uint32_t index,
                 const TunnelRoute& route, Change change) {
  const bool add = change != Change::remove;
  rtnl::Route entry{.destination = route.to, .metric = route.metric, .protocol = kRouteProtocol};
  if (!forwards(route)) entry.type = RTN_BLACKHOLE;
  if (route.unreachable) {
    entry.type = RTN_UNREACHABLE;
    entry.metric = kUnreachableMetric;
  }
  if (add && route.gateway) {
    entry.gateway = route.gateway;
    entry.source = route.source;
    entry.link = route.device != 0 ? route.device : index;
    entry.mtu = route.mtu;
    entry.flags = RTNH_F_ONLINK;
  }
  const int flags = change == Change::add       ? NLM_F_CREATE | NLM_F_EXCL
                    : change == Change::replace ? NLM_F_CREATE | NLM_F_REPLACE
                                                : 0;
  rtnl::write_route(out, socket, add ? RTM_NEWROUTE : RTM_DELROUTE, flags, entry);
}

}  // namespace muster::network::tunnel
