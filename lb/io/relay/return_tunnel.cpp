#include "lb/io/relay/return_tunnel.hpp"

#include <algorithm>
#include <cerrno>
#include <string>
#include <sys/socket.h>

#include <linux/if_link.h>

#include "base/io/rtnetlink.hpp"
#include "base/io/sysctl.hpp"
#include "base/io/vxlan/device.hpp"
#include "lb/core/direct_return.hpp"
#include "lb/io/relay/return_rules.hpp"

namespace muster::lb::relay {
namespace {

constexpr std::uint8_t kHopPrefixLength = 20;
constexpr std::uint32_t kOwnHop = 1;
/// The limits of the plan keep the nodes far below the 4,093 others.
constexpr std::uint32_t kFirstNodeHop = 2;

constexpr std::uint16_t kRpFilterSetting = 8;  // IPV4_DEVCONF_RP_FILTER in linux/ip.h
/// The route to a client never uses the tunnel. Loose mode on the device overrides a strict `all`.
constexpr std::uint32_t kLooseRpFilter = 2;

IpAddress hop_address(std::uint32_t number) {
  return IpAddress{IpAddress::V4{169, 254, static_cast<std::uint8_t>(112 + (number >> 8U)),
                                 static_cast<std::uint8_t>(number)}};
}

Result<void> change_own_address(netlink::Socket& socket, std::uint32_t index, std::uint16_t type) {
  ifaddrmsg header{};
  header.ifa_family = AF_INET;
  header.ifa_prefixlen = kHopPrefixLength;
  header.ifa_scope = RT_SCOPE_LINK;  // keeps it out of source address selection
  header.ifa_index = index;
  netlink::Writer out;
  const int flags = type == RTM_NEWADDR ? NLM_F_CREATE | NLM_F_REPLACE : 0;
  out.begin(type, static_cast<std::uint16_t>(NLM_F_REQUEST | NLM_F_ACK | flags),
            socket.next_sequence(), header);
  out.attribute(IFA_LOCAL, hop_address(kOwnHop).octets());
  out.end();
  return socket.transact(out.bytes());
}

}  // namespace

/// A link-local next hop would need the device's name in the rules.
IpAddress hop_in_family(const IpAddress& hop, Family family) {
  if (family == Family::v4) return hop;
  IpAddress::V6 bytes{0xFD, 0x6D, 0x75, 0x73, 0x74, 0x65};
  std::ranges::copy(hop.octets().last(2), bytes.end() - 2);
  return IpAddress{bytes};
}

std::optional<std::set<IpAddress>> ReturnTunnel::adopt() {
  const auto link = rtnl::find_link(socket_, kReturnDevice);
  if (!link || !*link) return std::nullopt;
  const auto found = vxlan::read_next_hops(socket_, (*link)->index);
  if (!found) return std::nullopt;
  const Prefix hop_range{hop_address(0), kHopPrefixLength};
  std::set<IpAddress> nodes;
  for (const vxlan::Neighbor& neighbor : found->neighbors) {
    const auto entry = std::ranges::find(found->fdb_entries, neighbor.mac, &vxlan::FdbEntry::mac);
    if (entry == found->fdb_entries.end() || !hop_range.contains(neighbor.address)) continue;
    next_hops_.emplace(entry->node, neighbor.address);
    nodes.insert(entry->node);
  }
  return nodes;
}

const NextHopMap& ReturnTunnel::assign(const std::set<IpAddress>& nodes) {
  // The maps in the kernel still refer to the next hops that this call frees.
  std::set<IpAddress> used;
  for (const auto& entry : next_hops_) used.insert(entry.second);
  std::erase_if(next_hops_, [&nodes](const auto& entry) { return !nodes.contains(entry.first); });
  std::uint32_t number = kFirstNodeHop;
  for (const IpAddress& node : nodes) {
    if (next_hops_.contains(node)) continue;
    while (used.contains(hop_address(number))) ++number;
    next_hops_.emplace(node, hop_address(number++));
  }
  return next_hops_;
}

/// The daemon cannot write to /proc/sys, so it sets rp_filter through netlink.
Result<void> ReturnTunnel::configure_ipv4(std::uint32_t index) {
  const std::string rp_filter =
      std::string{"/proc/sys/net/ipv4/conf/"} + kReturnDevice + "/rp_filter";
  if (read_sysctl(rp_filter) != kLooseRpFilter) {
    netlink::Writer out;
    rtnl::begin_link_change(out, socket_, index);
    out.nest(IFLA_AF_SPEC, [&] {
      out.nest(AF_INET, [&] {
        out.nest(IFLA_INET_CONF, [&] { out.u32(kRpFilterSetting, kLooseRpFilter); });
      });
    });
    out.end();
    if (const auto done = send(out, 1); !done) return done;
  }
  const auto is_routed = [&] {
    const auto route = rtnl::route_to(socket_, hop_address(kFirstNodeHop));
    return route && route->link == index;
  };
  if (is_routed()) return {};
  // The address brings its route. Removing the last address also flushes the neighbor entries.
  (void)change_own_address(socket_, index, RTM_DELADDR);
  if (const auto done = change_own_address(socket_, index, RTM_NEWADDR); !done) return done;
  return is_routed() ? Result<void>{} : netlink::errno_code(ENETUNREACH);
}

Result<void> ReturnTunnel::configure_ipv6(bool is_wanted) {
  constexpr std::uint8_t kPrefixLength = 112;
  has_ipv6_ = false;
  if (!is_wanted) return {};
  const auto is_routed = [this] {
    const auto route =
        rtnl::route_to(socket_, hop_in_family(hop_address(kFirstNodeHop), Family::v6));
    return route && route->link == index_;
  };
  if (!is_routed()) {
    const Prefix hops{hop_in_family(IpAddress{IpAddress::V4{}}, Family::v6), kPrefixLength};
    netlink::Writer out;
    rtnl::write_route(out, socket_, RTM_NEWROUTE, NLM_F_ACK | NLM_F_CREATE | NLM_F_REPLACE,
                      {.destination = hops, .link = index_});
    if (const auto done = socket_.transact(out.bytes()); !done) return done;
    if (!is_routed()) return netlink::errno_code(ENETUNREACH);
  }
  has_ipv6_ = true;
  return {};
}

Result<void> ReturnTunnel::verify(const IpAddress& self, std::uint32_t mtu) {
  index_ = 0;
  // The device has the uplink's MTU, so a large datagram is fragmented instead of dropped.
  const auto device = vxlan::reconcile_device(socket_, {.name = kReturnDevice,
                                                        .vni = kReturnVni,
                                                        .self = self,
                                                        .port = kReturnPort,
                                                        .mtu = mtu,
                                                        .mac = vxlan::tunnel_mac(self)});
  if (!device) return device.error();
  if (const auto done = configure_ipv4(device->index); !done) return done;
  auto found = vxlan::read_next_hops(socket_, device->index);
  if (!found) return found.error();
  applied_ = *std::move(found);
  index_ = device->index;
  return {};
}

vxlan::NextHops ReturnTunnel::wanted_entries() const {
  vxlan::NextHops wanted;
  for (const auto& [node, hop] : next_hops_) {
    wanted.neighbors.push_back({hop, vxlan::tunnel_mac(node)});
    if (has_ipv6_)
      wanted.neighbors.push_back({hop_in_family(hop, Family::v6), vxlan::tunnel_mac(node)});
    wanted.fdb_entries.push_back({vxlan::tunnel_mac(node), node});
  }
  std::ranges::sort(wanted.neighbors);
  std::ranges::sort(wanted.fdb_entries);
  return wanted;
}

Result<void> ReturnTunnel::send(netlink::Writer& out, std::size_t messages) {
  if (messages == 0) return {};
  out.flag_last(NLM_F_ACK);
  auto done = socket_.transact(out.bytes());
  if (!done) index_ = 0;
  return done;
}

Result<void> ReturnTunnel::add_next_hops() {
  const vxlan::NextHops wanted = wanted_entries();
  netlink::Writer out;
  return send(out,
              vxlan::write_missing_next_hops(out, socket_, index_, vxlan::NextHopsView{applied_},
                                             vxlan::NextHopsView{wanted}));
}

Result<void> ReturnTunnel::remove_stale_next_hops() {
  vxlan::NextHops wanted = wanted_entries();
  netlink::Writer out;
  const std::size_t messages = vxlan::write_stale_next_hops(
      out, socket_, index_, vxlan::NextHopsView{applied_}, vxlan::NextHopsView{wanted});
  applied_ = std::move(wanted);
  return send(out, messages);
}

}  // namespace muster::lb::relay
