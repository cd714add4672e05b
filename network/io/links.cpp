#include "network/io/links.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <net/if.h>
#include <sys/socket.h>

#include <linux/if_addr.h>
#include <linux/if_link.h>
#include <linux/ip.h>
#include <linux/neighbour.h>
#include <linux/rtnetlink.h>
#include <linux/veth.h>

#include "base/io/nft/fields.hpp"

namespace muster::network::links {
namespace {

using Mac = std::array<std::uint8_t, 6>;

constexpr std::size_t kMaxAlias = 255;    // IFALIASZ without the terminator
constexpr std::uint8_t kOperStateUp = 6;  // IF_OPER_UP; its header conflicts with net/if.h
constexpr std::uint32_t kLoopback = 1;    // the index of `lo` in each namespace

/// A locally administered address, set at creation because systemd otherwise replaces it
/// (MACAddressPolicy). Links are point-to-point, so all of them can use the same address.
constexpr Mac kNodeMac{0x02, 'm', 'u', 's', 't', 'r'};

Mac mac_for(const IpAddress& container) {
  const IpAddress::V4 low = container.v4();
  return {0x02, 0x6d, low[0], low[1], low[2], low[3]};
}

std::uint8_t number_of(Family family) {
  return family == Family::v4 ? AF_INET : AF_INET6;
}

Link read_link(const netlink::Message& message) {
  Link link;
  const auto info = message.fixed<ifinfomsg>();
  if (!info) return link;
  const netlink::Bytes attributes = message.attributes(sizeof(ifinfomsg));
  link.index = static_cast<std::uint32_t>(info->ifi_index);
  link.name = netlink::find(attributes, IFLA_IFNAME).text();
  link.alias = netlink::find(attributes, IFLA_IFALIAS).text();
  link.peer = netlink::find(attributes, IFLA_LINK).u32().value_or(0);
  link.is_up = netlink::find(attributes, IFLA_OPERSTATE).u8() == kOperStateUp;
  link.kind = netlink::find(netlink::find(attributes, IFLA_LINKINFO).value, IFLA_INFO_KIND).text();
  return link;
}

void begin_link(netlink::Writer& out, netlink::Socket& socket, std::uint32_t index,
                std::uint32_t flags = 0) {
  ifinfomsg info{};
  info.ifi_index = static_cast<int>(index);
  info.ifi_flags = flags;
  info.ifi_change = flags;
  out.begin(RTM_NEWLINK, NLM_F_REQUEST, socket.next_sequence(), info);
}

void write_up(netlink::Writer& out, netlink::Socket& socket, std::uint32_t index) {
  begin_link(out, socket, index, IFF_UP);
  out.end();
}

/// Adds a host address (/32 or /128).
void write_address(netlink::Writer& out, netlink::Socket& socket, std::uint32_t index,
                   const IpAddress& address) {
  ifaddrmsg header{};
  header.ifa_family = number_of(address.family());
  header.ifa_prefixlen = Prefix::whole(address).length;
  header.ifa_flags = IFA_F_NODAD;  // the link is point-to-point
  header.ifa_index = index;
  out.begin(RTM_NEWADDR, NLM_F_REQUEST | NLM_F_CREATE, socket.next_sequence(), header);
  out.attribute(IFA_LOCAL, address.octets());
  out.attribute(IFA_ADDRESS, address.octets());
  out.end();
}

void write_neighbor(netlink::Writer& out, netlink::Socket& socket, std::uint32_t index,
                    const IpAddress& address, const Mac& mac) {
  ndmsg header{};
  header.ndm_family = number_of(address.family());
  header.ndm_ifindex = static_cast<int>(index);
  header.ndm_state = NUD_PERMANENT;
  out.begin(RTM_NEWNEIGH, NLM_F_REQUEST | NLM_F_CREATE | NLM_F_REPLACE, socket.next_sequence(),
            header);
  out.attribute(NDA_DST, address.octets());
  out.attribute(NDA_LLADDR, mac);
  out.end();
}

struct Route {
  Prefix to;
  std::optional<IpAddress> by = {};      // gateway; empty for an on-link route
  std::optional<IpAddress> source = {};  // preferred source address
};

void write_route(netlink::Writer& out, netlink::Socket& socket, std::uint32_t index,
                 const Route& route) {
  rtmsg header{};
  header.rtm_family = number_of(route.to.address.family());
  header.rtm_dst_len = route.to.length;
  header.rtm_table = RT_TABLE_MAIN;
  header.rtm_protocol = RTPROT_STATIC;
  header.rtm_scope = route.by ? RT_SCOPE_UNIVERSE : RT_SCOPE_LINK;
  header.rtm_type = RTN_UNICAST;
  out.begin(RTM_NEWROUTE, NLM_F_REQUEST | NLM_F_CREATE | NLM_F_EXCL, socket.next_sequence(),
            header);
  if (route.to.length > 0) out.attribute(RTA_DST, route.to.address.octets());
  if (route.by) out.attribute(RTA_GATEWAY, route.by->octets());
  if (route.source) out.attribute(RTA_PREFSRC, route.source->octets());
  out.u32(RTA_OIF, index);
  out.end();
}

/// Changes a link's settings for one address family; `fill` writes the attributes.
template <class Fill>
void write_settings(netlink::Writer& out, netlink::Socket& socket, std::uint32_t index,
                    std::uint16_t family, Fill fill) {
  begin_link(out, socket, index);
  out.nest(IFLA_AF_SPEC, [&] { out.nest(family, fill); });
  out.end();
}

/// Disables automatic IPv6 addresses, and thereby router solicitations.
void write_no_link_local(netlink::Writer& out, netlink::Socket& socket, std::uint32_t index) {
  write_settings(out, socket, index, AF_INET6,
                 [&out] { out.u8(IFLA_INET6_ADDR_GEN_MODE, IN6_ADDR_GEN_MODE_NONE); });
}

void write_loopback_route(netlink::Writer& out, netlink::Socket& socket, std::uint32_t index) {
  write_settings(out, socket, index, AF_INET, [&out] {
    out.nest(IFLA_INET_CONF, [&out] { out.u32(IPV4_DEVCONF_ROUTE_LOCALNET, 1); });
  });
}

/// Sends dependent messages in order. Errors of the sequence numbers in `optional` only set
/// `any_failed`.
Result<void> run_batch(netlink::Socket& socket, netlink::Writer& out,
                       const std::vector<std::uint32_t>& optional, bool* any_failed = nullptr) {
  out.flag_last(NLM_F_ACK);
  ErrorCode first;
  const auto done =
      socket.pipeline(out.bytes(), [&](std::uint32_t sequence, const ErrorCode& error) {
        const bool may_fail =
            std::find(optional.begin(), optional.end(), sequence) != optional.end();
        if (may_fail && any_failed != nullptr) *any_failed = true;
        if (!may_fail && !first) first = error;
      });
  if (first) return first;
  return done;
}

Prefix default_prefix(Family family) {
  return family == Family::v4 ? Prefix{IpAddress{IpAddress::V4{}}, 0}
                              : Prefix{IpAddress{IpAddress::V6{}}, 0};
}

}  // namespace

Result<std::optional<Link>> find(netlink::Socket& socket, std::string_view name) {
  netlink::Writer out;
  out.begin(RTM_GETLINK, NLM_F_REQUEST | NLM_F_ACK, socket.next_sequence(), ifinfomsg{});
  out.text(IFLA_IFNAME, name);
  out.u32(IFLA_EXT_MASK, RTEXT_FILTER_SKIP_STATS);
  out.end();
  std::optional<Link> link;
  const auto done = socket.request(
      out.bytes(), [&](const netlink::Message& message) { link = read_link(message); });
  if (!done && done.error().value() != ENODEV) return done.error();
  return link;
}

Result<std::vector<Link>> veths(netlink::Socket& socket) {
  constexpr int kMaxAttempts = 5;  // concurrent changes interrupt a dump
  std::vector<Link> all;
  Result<void> done;
  for (int i = 0; i < kMaxAttempts; ++i) {
    netlink::Writer out;
    out.begin(RTM_GETLINK, NLM_F_REQUEST | NLM_F_DUMP, socket.next_sequence(), ifinfomsg{});
    out.u32(IFLA_EXT_MASK, RTEXT_FILTER_SKIP_STATS);
    out.nest(IFLA_LINKINFO, [&out] { out.text(IFLA_INFO_KIND, "veth"); });
    out.end();
    all.clear();
    done = socket.request(
        out.bytes(), [&](const netlink::Message& message) { all.push_back(read_link(message)); });
    if (done || done.error().value() != EINTR) break;
  }
  if (!done && done.error().value() != EINTR) return done.error();
  return all;
}

Result<std::vector<Address>> addresses(netlink::Socket& socket, Family family) {
  ifaddrmsg header{};
  header.ifa_family = number_of(family);
  netlink::Writer out;
  out.begin(RTM_GETADDR, NLM_F_REQUEST | NLM_F_DUMP, socket.next_sequence(), header);
  out.end();
  std::vector<Address> all;
  const auto done = socket.request(out.bytes(), [&](const netlink::Message& message) {
    const netlink::Bytes attributes = message.attributes(sizeof(ifaddrmsg));
    const netlink::Attribute local = netlink::find(attributes, IFA_LOCAL);
    netlink::Bytes bytes =
        local.type != 0 ? local.value : netlink::find(attributes, IFA_ADDRESS).value;
    const auto info = message.fixed<ifaddrmsg>();
    const auto address = nft::read_address(bytes, family);
    if (info && address) all.push_back({*address, info->ifa_index});
  });
  // An interrupted dump still contains the addresses that did not change.
  if (!done && done.error().value() != EINTR) return done.error();
  return all;
}

Result<void> each_route(netlink::Socket& socket, Family family,
                        const std::function<void(const rtmsg&, netlink::Bytes attributes)>& each) {
  rtmsg header{};
  header.rtm_family = number_of(family);
  netlink::Writer out;
  out.begin(RTM_GETROUTE, NLM_F_REQUEST | NLM_F_DUMP, socket.next_sequence(), header);
  out.end();
  const auto done = socket.request(out.bytes(), [&each](const netlink::Message& message) {
    const auto route = message.fixed<rtmsg>();
    if (message.header.nlmsg_type != RTM_NEWROUTE || !route) return;
    each(*route, message.attributes(sizeof(rtmsg)));
  });
  if (!done && done.error().value() != EINTR) return done.error();  // as in addresses()
  return {};
}

Result<void> create(netlink::Socket& socket, const Pair& pair) {
  const auto write_end = [&pair](netlink::Writer& out, const std::string& name, const Mac& mac) {
    out.text(IFLA_IFNAME, name);
    out.u32(IFLA_MTU, pair.mtu);
    out.attribute(IFLA_ADDRESS, mac);
    // The kernel's default is one queue per possible CPU.
    out.u32(IFLA_NUM_TX_QUEUES, 1);
    out.u32(IFLA_NUM_RX_QUEUES, 1);
  };
  netlink::Writer other;  // the peer attribute is a message without its header
  other.begin(RTM_NEWLINK, 0, 0, ifinfomsg{});
  write_end(other, pair.other, mac_for(pair.address));
  other.u32(IFLA_NET_NS_FD, static_cast<std::uint32_t>(pair.other_namespace));
  other.end();
  netlink::Writer out;
  out.begin(RTM_NEWLINK, NLM_F_REQUEST | NLM_F_CREATE | NLM_F_EXCL | NLM_F_ACK,
            socket.next_sequence(), ifinfomsg{});
  write_end(out, pair.name, kNodeMac);
  out.nest(IFLA_LINKINFO, [&] {
    out.text(IFLA_INFO_KIND, "veth");
    out.nest(IFLA_INFO_DATA,
             [&] { out.attribute(VETH_INFO_PEER, other.bytes().subspan(sizeof(nlmsghdr))); });
  });
  out.end();
  return socket.transact(out.bytes());
}

Result<void> remove(netlink::Socket& socket, std::uint32_t index) {
  ifinfomsg info{};
  info.ifi_index = static_cast<int>(index);
  netlink::Writer out;
  out.begin(RTM_DELLINK, NLM_F_REQUEST | NLM_F_ACK, socket.next_sequence(), info);
  out.end();
  auto done = socket.transact(out.bytes());
  if (!done && done.error().value() == ENODEV) return {};
  return done;
}

std::string mac_of(const IpAddress& container) {
  constexpr std::string_view kDigits = "0123456789abcdef";
  std::string text;
  for (const std::uint8_t byte : mac_for(container)) {
    if (!text.empty()) text += ':';
    text += kDigits[byte >> 4];
    text += kDigits[byte & 15];
  }
  return text;
}

Result<void> set_alias(netlink::Socket& socket, std::uint32_t index, std::string_view text) {
  netlink::Writer out;
  begin_link(out, socket, index);
  out.text(IFLA_IFALIAS, text.substr(0, kMaxAlias));
  out.end();
  return run_batch(socket, out, {});
}

Result<void> set_up_node(netlink::Socket& socket, std::uint32_t index,
                         const std::vector<Ends>& families, bool reached_by_loopback) {
  netlink::Writer out;
  std::vector<std::uint32_t> optional;
  write_no_link_local(out, socket, index);
  optional.push_back(socket.sequence());
  if (reached_by_loopback) write_loopback_route(out, socket, index);
  for (const Ends& ends : families) write_address(out, socket, index, ends.node);
  write_up(out, socket, index);
  for (const Ends& ends : families) {
    write_neighbor(out, socket, index, ends.container, mac_for(families.front().container));
    write_route(out, socket, index, {.to = Prefix::whole(ends.container), .source = ends.node});
  }
  return run_batch(socket, out, optional);
}

Result<void> set_up_container(netlink::Socket& socket, std::uint32_t index,
                              const std::vector<Ends>& families) {
  netlink::Writer out;
  std::vector<std::uint32_t> optional;
  write_up(out, socket, kLoopback);
  for (const Ends& ends : families) write_address(out, socket, index, ends.container);
  write_up(out, socket, index);
  for (const Ends& ends : families) {
    write_neighbor(out, socket, index, ends.node, kNodeMac);
    write_route(out, socket, index, {.to = Prefix::whole(ends.node)});
    write_route(out, socket, index, {.to = ends.cluster, .by = ends.node});
    write_route(out, socket, index, {.to = default_prefix(ends.node.family()), .by = ends.node});
    optional.push_back(socket.sequence());
  }
  bool has_other_default = false;  // another network has made the default route
  const auto done = run_batch(socket, out, optional, &has_other_default);
  // Without policy routing in the kernel, only the first network is reachable.
  if (done && has_other_default) (void)keep_apart(socket);
  return done;
}

}  // namespace muster::network::links
