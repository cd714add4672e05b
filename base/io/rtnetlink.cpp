#include "base/io/rtnetlink.hpp"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <sys/socket.h>

namespace muster::rtnl {
namespace {

constexpr std::uint8_t kOperStateUp = 6;  // IF_OPER_UP

template <class Header>
netlink::Writer begin_query(netlink::Socket& socket, std::uint16_t type, std::uint16_t flags,
                            const Header& header) {
  netlink::Writer out;
  out.begin(type, NLM_F_REQUEST | flags, socket.next_sequence(), header);
  return out;
}

/// Collects the results of `parse` that have a value.
template <class T, class Parse>
Result<std::vector<T>> collect(netlink::Socket& socket, netlink::Writer& query, Parse parse) {
  query.end();
  std::vector<T> all;
  const auto done = socket.dump(
      query.bytes(), [&all] { all.clear(); },
      [&](const netlink::Message& message) {
        if (std::optional<T> one = parse(message)) all.push_back(*std::move(one));
      });
  if (done || is_unsupported(done.error())) return all;
  return done.error();
}

std::optional<Link> parse_link(const netlink::Message& message) {
  const auto header = message.fixed<ifinfomsg>();
  if (message.header.nlmsg_type != RTM_NEWLINK || !header) return std::nullopt;
  const auto find = [attributes = message.attributes(sizeof(ifinfomsg))](std::uint16_t type) {
    return netlink::find(attributes, type);
  };
  const netlink::Bytes mac = find(IFLA_ADDRESS).value;
  const netlink::Bytes info = find(IFLA_LINKINFO).value;
  return Link{.index = static_cast<std::uint32_t>(header->ifi_index),
              .name = std::string{find(IFLA_IFNAME).text()},
              .kind = std::string{netlink::find(info, IFLA_INFO_KIND).text()},
              .alias = std::string{find(IFLA_IFALIAS).text()},
              .peer = find(IFLA_LINK).u32().value_or(0),
              .master = find(IFLA_MASTER).u32().value_or(0),
              .mtu = find(IFLA_MTU).u32().value_or(0),
              .flags = header->ifi_flags,
              .is_up = find(IFLA_OPERSTATE).u8() == kOperStateUp,
              .has_carrier = find(IFLA_CARRIER).u8() == 1,
              .had_carrier = find(IFLA_CARRIER_UP_COUNT).u32().value_or(0) > 0,
              .mac = {mac.begin(), mac.end()},
              .info = {info.begin(), info.end()}};
}

Result<std::optional<Link>> query_link(netlink::Socket& socket, std::uint32_t index,
                                       std::string_view name) {
  ifinfomsg header{};
  header.ifi_index = static_cast<int>(index);
  netlink::Writer query = begin_query(socket, RTM_GETLINK, NLM_F_ACK, header);
  if (!name.empty()) query.text(IFLA_IFNAME, name);
  query.u32(IFLA_EXT_MASK, RTEXT_FILTER_SKIP_STATS);
  query.end();
  std::optional<Link> link;
  const auto done = socket.request(
      query.bytes(), [&link](const netlink::Message& message) { link = parse_link(message); });
  if (!done && done.error().value() != ENODEV) return done.error();
  return link;
}

void write_gateway(netlink::Writer& out, const Route& route, const IpAddress& gateway) {
  if (gateway.family() == route.destination.address.family()) {
    return out.attribute(RTA_GATEWAY, gateway.octets());
  }
  const sa_family_t family = address_family(gateway.family());
  std::vector<std::uint8_t> via(sizeof family + gateway.octets().size());  // struct rtvia
  std::memcpy(via.data(), &family, sizeof family);
  std::ranges::copy(gateway.octets(), via.begin() + sizeof family);
  out.attribute(RTA_VIA, via);
}

std::uint16_t replace_flags(bool adds) {
  return adds ? NLM_F_REQUEST | NLM_F_CREATE | NLM_F_REPLACE : NLM_F_REQUEST;
}

}  // namespace

bool is_unsupported(const ErrorCode& error) {
  return error.value() == EAFNOSUPPORT || error.value() == EOPNOTSUPP || error.value() == ENOENT;
}

std::uint8_t address_family(Family family) noexcept {
  return family == Family::v4 ? AF_INET : AF_INET6;
}

std::optional<IpAddress> parse_address(netlink::Bytes bytes) {
  const auto copy = [&bytes](auto address) {
    std::copy_n(bytes.begin(), address.size(), address.begin());
    return IpAddress{address};
  };
  if (bytes.size() == IpAddress::V4{}.size()) return copy(IpAddress::V4{});
  if (bytes.size() == IpAddress::V6{}.size()) return copy(IpAddress::V6{});
  return std::nullopt;
}

IpAddress remote_address(Family family) {
  return *IpAddress::parse(family == Family::v4 ? "192.0.2.1" : "2001:db8::1");
}

Prefix default_prefix(Family family) {
  return {family == Family::v4 ? IpAddress{IpAddress::V4{}} : IpAddress{IpAddress::V6{}}, 0};
}

std::optional<Route> parse_route(const netlink::Message& message) {
  const int type = message.header.nlmsg_type;
  const auto header = message.fixed<rtmsg>();
  if ((type != RTM_NEWROUTE && type != RTM_DELROUTE) || !header) return std::nullopt;
  if (header->rtm_family != AF_INET && header->rtm_family != AF_INET6) return std::nullopt;
  const auto find = [attributes = message.attributes(sizeof(rtmsg))](std::uint16_t attribute) {
    return netlink::find(attributes, attribute);
  };
  const Prefix all = default_prefix(header->rtm_family == AF_INET ? Family::v4 : Family::v6);
  const netlink::Bytes via = find(RTA_VIA).value;
  const netlink::Bytes metrics = find(RTA_METRICS).value;
  return Route{
      .destination = {parse_address(find(RTA_DST).value).value_or(all.address),
                      header->rtm_dst_len},
      .gateway = parse_address(via.size() > sizeof(sa_family_t) ? via.subspan(sizeof(sa_family_t))
                                                                : find(RTA_GATEWAY).value),
      .source = parse_address(find(RTA_PREFSRC).value),
      .link = find(RTA_OIF).u32().value_or(0),
      .table = find(RTA_TABLE).u32().value_or(header->rtm_table),
      .metric = find(RTA_PRIORITY).u32().value_or(0),
      .mtu = netlink::find(metrics, RTAX_MTU).u32().value_or(0),
      .advmss = netlink::find(metrics, RTAX_ADVMSS).u32().value_or(0),
      .flags = header->rtm_flags,
      .type = header->rtm_type,
      .protocol = header->rtm_protocol,
      .scope = header->rtm_scope};
}

Result<std::vector<Route>> routes(netlink::Socket& socket, Family family,
                                  const RouteFilter& filter) {
  rtmsg header{};
  header.rtm_family = address_family(family);
  header.rtm_type = filter.type;
  header.rtm_protocol = filter.protocol;
  netlink::Writer query = begin_query(socket, RTM_GETROUTE, NLM_F_DUMP, header);
  if (filter.table != 0) query.u32(RTA_TABLE, filter.table);  // rtm_table has only eight bits
  return collect<Route>(socket, query, [&](const netlink::Message& message) {
    const auto route = parse_route(message);
    // A kernel without IPv6 responds with the routes of all families.
    const bool matches = route && route->destination.address.family() == family &&
                         (route->flags & RTM_F_CLONED) == 0 &&
                         (filter.table == 0 || route->table == filter.table) &&
                         (filter.type == 0 || route->type == filter.type) &&
                         (filter.protocol == 0 || route->protocol == filter.protocol);
    return matches && (!filter.keep || filter.keep(*route)) ? route : std::nullopt;
  });
}

Result<Route> route_to(netlink::Socket& socket, const IpAddress& destination, std::uint32_t flags,
                       const std::optional<IpAddress>& source) {
  rtmsg header{};
  header.rtm_family = address_family(destination.family());
  header.rtm_dst_len = Prefix::whole(destination).length;
  if (source) header.rtm_src_len = header.rtm_dst_len;
  header.rtm_flags = flags;
  netlink::Writer query = begin_query(socket, RTM_GETROUTE, NLM_F_ACK, header);
  query.attribute(RTA_DST, destination.octets());
  if (source) query.attribute(RTA_SRC, source->octets());
  query.end();
  std::optional<Route> route;
  const auto done = socket.request(
      query.bytes(), [&route](const netlink::Message& message) { route = parse_route(message); });
  if (!done) return done.error();
  if (!route) return netlink::errno_code(ENETUNREACH);
  return *route;
}

bool is_local(netlink::Socket& socket, const IpAddress& address) {
  const auto route = route_to(socket, address);
  return route && route->type == RTN_LOCAL;
}

Result<std::optional<Link>> find_link(netlink::Socket& socket, std::string_view name) {
  return query_link(socket, 0, name);
}

Result<std::optional<Link>> find_link(netlink::Socket& socket, std::uint32_t index) {
  return query_link(socket, index, {});
}

Result<std::vector<Link>> links(netlink::Socket& socket, std::string_view kind,
                                std::uint32_t master) {
  netlink::Writer query = begin_query(socket, RTM_GETLINK, NLM_F_DUMP, ifinfomsg{});
  query.u32(IFLA_EXT_MASK, RTEXT_FILTER_SKIP_STATS);
  if (master != 0) query.u32(IFLA_MASTER, master);
  if (!kind.empty()) query.nest(IFLA_LINKINFO, [&] { query.text(IFLA_INFO_KIND, kind); });
  return collect<Link>(socket, query, [kind](const netlink::Message& message) {
    auto link = parse_link(message);
    // The kernel ignores the filter if the kind's module is not loaded.
    if (link && !kind.empty() && link->kind != kind) link.reset();
    return link;
  });
}

Result<std::vector<Address>> addresses(netlink::Socket& socket, std::optional<Family> family,
                                       std::uint32_t link) {
  ifaddrmsg filter{};
  filter.ifa_family = family ? address_family(*family) : std::uint8_t{AF_UNSPEC};
  filter.ifa_index = link;
  netlink::Writer query = begin_query(socket, RTM_GETADDR, NLM_F_DUMP, filter);
  return collect<Address>(socket, query, [&](const auto& message) -> std::optional<Address> {
    const auto header = message.template fixed<ifaddrmsg>();
    const netlink::Bytes attributes = message.attributes(sizeof(ifaddrmsg));
    // On a point-to-point link, IFA_ADDRESS is the peer's address.
    const netlink::Attribute local = netlink::find(attributes, IFA_LOCAL);
    const auto address =
        parse_address(local.type != 0 ? local.value : netlink::find(attributes, IFA_ADDRESS).value);
    if (!header || !address || (family && address->family() != *family)) return std::nullopt;
    return Address{*address, header->ifa_index, header->ifa_prefixlen, header->ifa_scope,
                   header->ifa_flags};
  });
}

void write_route(netlink::Writer& out, netlink::Socket& socket, std::uint16_t type, int flags,
                 const Route& route) {
  const bool adds = type == RTM_NEWROUTE;
  rtmsg header{};
  header.rtm_family = address_family(route.destination.address.family());
  header.rtm_dst_len = route.destination.length;
  header.rtm_protocol = route.protocol;
  header.rtm_type = route.type;
  header.rtm_scope = adds ? route.scope : std::uint8_t{RT_SCOPE_NOWHERE};
  header.rtm_flags = route.flags;
  out.begin(type, static_cast<std::uint16_t>(NLM_F_REQUEST | flags), socket.next_sequence(),
            header);
  out.u32(RTA_TABLE, route.table);
  if (route.destination.length > 0) out.attribute(RTA_DST, route.destination.address.octets());
  if (route.metric != 0) out.u32(RTA_PRIORITY, route.metric);
  if (route.link != 0) out.u32(RTA_OIF, route.link);
  if (route.gateway) write_gateway(out, route, *route.gateway);
  if (adds && route.source) out.attribute(RTA_PREFSRC, route.source->octets());
  if (adds && (route.mtu != 0 || route.advmss != 0)) {
    out.nest(RTA_METRICS, [&] {
      if (route.mtu != 0) out.u32(RTAX_MTU, route.mtu);
      if (route.advmss != 0) out.u32(RTAX_ADVMSS, route.advmss);
    });
  }
  out.end();
}

void write_address(netlink::Writer& out, netlink::Socket& socket, std::uint16_t type,
                   std::uint32_t link, const IpAddress& address) {
  constexpr std::uint8_t kLinkLocalLength = 64;
  const bool is_link_local = address.is_v6() && address.is_link_local();
  ifaddrmsg header{};
  header.ifa_family = address_family(address.family());
  header.ifa_prefixlen = is_link_local ? kLinkLocalLength : Prefix::whole(address).length;
  header.ifa_flags = IFA_F_NODAD;
  header.ifa_index = link;
  out.begin(type, replace_flags(type == RTM_NEWADDR), socket.next_sequence(), header);
  out.attribute(IFA_LOCAL, address.octets());
  out.attribute(IFA_ADDRESS, address.octets());
  out.end();
}

void write_neighbor(netlink::Writer& out, netlink::Socket& socket, std::uint16_t type,
                    std::uint32_t link, const IpAddress& address, netlink::Bytes mac) {
  ndmsg header{};
  header.ndm_family = address_family(address.family());
  header.ndm_ifindex = static_cast<int>(link);
  header.ndm_state = NUD_PERMANENT;
  out.begin(type, replace_flags(type == RTM_NEWNEIGH), socket.next_sequence(), header);
  out.attribute(NDA_DST, address.octets());
  if (type == RTM_NEWNEIGH) out.attribute(NDA_LLADDR, mac);
  out.end();
}

void begin_link_change(netlink::Writer& out, netlink::Socket& socket, std::uint32_t link,
                       std::uint32_t flags, std::uint32_t cleared) {
  ifinfomsg header{};
  header.ifi_index = static_cast<int>(link);
  header.ifi_flags = flags;
  header.ifi_change = flags | cleared;
  out.begin(RTM_NEWLINK, NLM_F_REQUEST, socket.next_sequence(), header);
}

Result<void> remove_link(netlink::Socket& socket, std::uint32_t index) {
  ifinfomsg info{};
  info.ifi_index = static_cast<int>(index);
  netlink::Writer out;
  out.begin(RTM_DELLINK, NLM_F_REQUEST | NLM_F_ACK, socket.next_sequence(), info);
  out.end();
  auto done = socket.transact(out.bytes());
  if (!done && done.error().value() == ENODEV) return {};
  return done;
}

}  // namespace muster::rtnl
