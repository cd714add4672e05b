#include <algorithm>
#include <cerrno>
#include <cstring>
#include <functional>
#include <sys/socket.h>

#include <linux/if_addr.h>
#include <linux/neighbour.h>
#include <linux/rtnetlink.h>

#include "network/io/tunnel.hpp"
#include "network/io/tunnel_messages.hpp"

// Reads and writes the device's addresses, neighbor entries, FDB entries and routes.
namespace muster::network::tunnel {
namespace {

constexpr int kTries = 5;  // for a dump that a concurrent change interrupts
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

/// Returns true if the error means that the kernel does not support the address family.
bool is_unsupported(const ErrorCode& error) {
  return error.value() == EAFNOSUPPORT || error.value() == EOPNOTSUPP || error.value() == ENOENT;
}

template <class Header>
Result<void> dump(netlink::Socket& socket, std::uint16_t type, const Header& header,
                  const std::function<void(netlink::Writer&)>& filter,
                  const std::function<void(const netlink::Message&)>& each) {
  Result<void> done;
  for (int i = 0; i < kTries; ++i) {
    netlink::Writer out;
    out.begin(type, NLM_F_REQUEST | NLM_F_DUMP, socket.next_sequence(), header);
    filter(out);
    out.end();
    done = socket.request(out.bytes(), each);
    if (done || done.error().value() != EINTR) break;
  }
  if (!done && (done.error().value() == EINTR || is_unsupported(done.error()))) return {};
  return done;
}

template <class T>
void sort_entries(std::vector<T>& list) {
  std::ranges::sort(list);
  list.erase(std::unique(list.begin(), list.end()), list.end());
}

std::optional<TunnelRoute> read_route(const netlink::Message& message, Family family,
                                      std::uint32_t index) {
  const auto header = message.fixed<rtmsg>();
  if (message.header.nlmsg_type != RTM_NEWROUTE || !header) return std::nullopt;
  if (header->rtm_protocol != kRouteProtocol || header->rtm_family != address_family(family)) {
    return std::nullopt;
  }
  const netlink::Bytes attributes = message.attributes(sizeof(rtmsg));
  const auto to = address_from_bytes(netlink::find(attributes, RTA_DST).value);
  if (!to) return std::nullopt;
  TunnelRoute route{.to = {*to, header->rtm_dst_len}, .gateway = {}, .source = {}, .mtu = 0};
  route.unreachable = header->rtm_type == RTN_UNREACHABLE;
  if (route.unreachable) return route;
  route.metric = netlink::find(attributes, RTA_PRIORITY).u32().value_or(0);
  if (family == Family::v6 && route.metric == kDefaultMetric6) route.metric = 0;
  if (header->rtm_type == RTN_BLACKHOLE) return route;
  const netlink::Bytes metrics = netlink::find(attributes, RTA_METRICS).value;
  route.gateway = read_gateway(attributes);
  route.source = address_from_bytes(netlink::find(attributes, RTA_PREFSRC).value);
  route.mtu = netlink::find(metrics, RTAX_MTU).u32().value_or(0);
  route.device = netlink::find(attributes, RTA_OIF).u32().value_or(0);
  if (route.device == index && route.gateway) route.device = 0;
  return route;
}

void write_gateway(netlink::Writer& out, const Prefix& to, const IpAddress& gateway) {
  if (gateway.family() == to.address.family()) return out.attribute(RTA_GATEWAY, gateway.octets());
  const sa_family_t family = address_family(gateway.family());
  std::vector<std::uint8_t> via(sizeof family);  // struct rtvia
  std::memcpy(via.data(), &family, sizeof family);
  via.insert(via.end(), gateway.octets().begin(), gateway.octets().end());
  out.attribute(RTA_VIA, via);
}

Result<void> read_neighbors(netlink::Socket& socket, std::uint32_t index, TunnelPlan& out) {
  for (const Family family : {Family::v4, Family::v6}) {
    ndmsg header{};
    header.ndm_family = address_family(family);
    const auto done = dump(
        socket, RTM_GETNEIGH, header, [&](auto& writer) { writer.u32(NDA_IFINDEX, index); },
        [&](const netlink::Message& message) {
          const auto entry = message.fixed<ndmsg>();
          const netlink::Bytes attributes = message.attributes(sizeof(ndmsg));
          const auto address = address_from_bytes(netlink::find(attributes, NDA_DST).value);
          const bool is_permanent = entry && entry->ndm_ifindex == static_cast<int>(index) &&
                                    (entry->ndm_state & NUD_PERMANENT) != 0;
          if (!is_permanent || !address || address->is_multicast()) return;
          out.neighbors.push_back({*address, mac_of(netlink::find(attributes, NDA_LLADDR).value)});
        });
    if (!done) return done;
  }
  return {};
}

Result<void> read_fdb_entries(netlink::Socket& socket, std::uint32_t index, TunnelPlan& out) {
  ndmsg header{};
  header.ndm_family = AF_BRIDGE;
  header.ndm_ifindex = static_cast<int>(index);
  return dump(
      socket, RTM_GETNEIGH, header, [](auto&) {},
      [&](const netlink::Message& message) {
        const auto entry = message.fixed<ndmsg>();
        const netlink::Bytes attributes = message.attributes(sizeof(ndmsg));
        const auto node = address_from_bytes(netlink::find(attributes, NDA_DST).value);
        if (!entry || entry->ndm_ifindex != static_cast<int>(index) || !node) return;
        out.fdb_entries.push_back({mac_of(netlink::find(attributes, NDA_LLADDR).value), *node});
      });
}

}  // namespace

std::optional<IpAddress> read_gateway(netlink::Bytes attributes) {
  const netlink::Bytes via = netlink::find(attributes, RTA_VIA).value;
  return address_from_bytes(via.size() > sizeof(sa_family_t)
                                ? via.subspan(sizeof(sa_family_t))
                                : netlink::find(attributes, RTA_GATEWAY).value);
}

Result<void> read_entries(netlink::Socket& socket, std::uint32_t index, TunnelPlan& out) {
  out.addresses.clear();
  out.neighbors.clear();
  out.fdb_entries.clear();
  out.routes.clear();
  for (const Family family : {Family::v4, Family::v6}) {
    ifaddrmsg addresses{};
    addresses.ifa_family = address_family(family);
    addresses.ifa_index = index;
    auto done = dump(
        socket, RTM_GETADDR, addresses, [](auto&) {},
        [&](const netlink::Message& message) {
          const auto entry = message.fixed<ifaddrmsg>();
          const auto address = address_from_bytes(
              netlink::find(message.attributes(sizeof(ifaddrmsg)), IFA_ADDRESS).value);
          if (!entry || entry->ifa_index != index || !address || address->is_link_local()) return;
          out.addresses.push_back(*address);
        });
    if (!done) return done;
    rtmsg routes{};
    routes.rtm_family = address_family(family);
    routes.rtm_protocol = kRouteProtocol;
    done = dump(
        socket, RTM_GETROUTE, routes, [](auto&) {},
        [&](const netlink::Message& message) {
          if (const auto route = read_route(message, family, index)) out.routes.push_back(*route);
        });
    if (!done) return done;
  }
  if (const auto done = read_neighbors(socket, index, out); !done) return done;
  if (const auto done = read_fdb_entries(socket, index, out); !done) return done;
  sort_entries(out.addresses);
  sort_entries(out.neighbors);
  sort_entries(out.fdb_entries);
  sort_entries(out.routes);
  return {};
}

void write_address(netlink::Writer& out, netlink::Socket& socket, std::uint32_t index,
                   const IpAddress& address, bool add) {
  ifaddrmsg header{};
  header.ifa_family = address_family(address.family());
  header.ifa_prefixlen = Prefix::whole(address).length;
  header.ifa_flags = IFA_F_NODAD;  // the address is unique by allocation
  header.ifa_index = index;
  out.begin(add ? RTM_NEWADDR : RTM_DELADDR, flags_of(add), socket.next_sequence(), header);
  out.attribute(IFA_LOCAL, address.octets());
  out.attribute(IFA_ADDRESS, address.octets());
  out.end();
}

void write_neighbor(netlink::Writer& out, netlink::Socket& socket, std::uint32_t index,
                    const Neighbor& neighbor, bool add) {
  ndmsg header{};
  header.ndm_family = address_family(neighbor.address.family());
  header.ndm_ifindex = static_cast<int>(index);
  header.ndm_state = NUD_PERMANENT;
  out.begin(add ? RTM_NEWNEIGH : RTM_DELNEIGH, flags_of(add), socket.next_sequence(), header);
  out.attribute(NDA_DST, neighbor.address.octets());
  if (add) out.attribute(NDA_LLADDR, neighbor.mac);
  out.end();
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
  rtmsg header{};
  header.rtm_family = address_family(route.to.address.family());
  header.rtm_dst_len = route.to.length;
  header.rtm_table = RT_TABLE_MAIN;
  header.rtm_protocol = kRouteProtocol;
  header.rtm_type = forwards(route) ? RTN_UNICAST : RTN_BLACKHOLE;
  if (route.unreachable) header.rtm_type = RTN_UNREACHABLE;
  header.rtm_scope = add ? RT_SCOPE_UNIVERSE : RT_SCOPE_NOWHERE;
  if (add && route.gateway) header.rtm_flags = RTNH_F_ONLINK;
  const int flags = change == Change::add       ? NLM_F_CREATE | NLM_F_EXCL
                    : change == Change::replace ? NLM_F_CREATE | NLM_F_REPLACE
                                                : 0;
  out.begin(add ? RTM_NEWROUTE : RTM_DELROUTE, static_cast<std::uint16_t>(NLM_F_REQUEST | flags),
            socket.next_sequence(), header);
  out.attribute(RTA_DST, route.to.address.octets());
  if (route.unreachable) out.u32(RTA_PRIORITY, kUnreachableMetric);
  if (route.metric != 0) out.u32(RTA_PRIORITY, route.metric);
  if (add && route.gateway) {
    write_gateway(out, route.to, *route.gateway);
    out.u32(RTA_OIF, route.device != 0 ? route.device : index);
    if (route.source) out.attribute(RTA_PREFSRC, route.source->octets());
    if (route.mtu != 0) out.nest(RTA_METRICS, [&] { out.u32(RTAX_MTU, route.mtu); });
  }
  out.end();
}

}  // namespace muster::network::tunnel
