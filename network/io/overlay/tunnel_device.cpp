#include <algorithm>
#include <cerrno>
#include <net/if.h>
#include <sys/socket.h>

#include <linux/if_link.h>
#include <linux/rtnetlink.h>

#include "base/io/kernel_features.hpp"
#include "network/io/overlay/tunnel.hpp"
#include "network/io/overlay/tunnel_messages.hpp"

// Creation and configuration of the VXLAN device.
namespace muster::network::tunnel {
namespace {

std::uint16_t local_attribute(const IpAddress& self) {
  return self.is_v4() ? IFLA_VXLAN_LOCAL : IFLA_VXLAN_LOCAL6;
}

bool matches_plan(netlink::Bytes info, const TunnelPlan& plan) {
  const netlink::Bytes data = netlink::find(info, IFLA_INFO_DATA).value;
  return netlink::find(info, IFLA_INFO_KIND).text() == "vxlan" &&
         netlink::find(data, IFLA_VXLAN_ID).u32() == kTunnelVni &&
         netlink::find(data, IFLA_VXLAN_PORT).u16_be() == plan.port &&
         netlink::find(data, IFLA_VXLAN_LEARNING).u8() == 0 &&
         netlink::find(data, IFLA_VXLAN_GBP).type == IFLA_VXLAN_GBP &&
         rtnl::parse_address(netlink::find(data, local_attribute(plan.self)).value) == plan.self;
}

void begin_named(netlink::Writer& out, netlink::Socket& socket, std::uint16_t flags,
                 bool up = false) {
  ifinfomsg info{};
  if (up) info.ifi_flags = info.ifi_change = IFF_UP;
  out.begin(RTM_NEWLINK, static_cast<std::uint16_t>(NLM_F_REQUEST | NLM_F_ACK | flags),
            socket.next_sequence(), info);
  out.text(IFLA_IFNAME, kTunnelDevice);
}

}  // namespace

Result<std::optional<Device>> find_device(netlink::Socket& socket, const TunnelPlan& plan) {
  const auto found = rtnl::find_link(socket, kTunnelDevice);
  if (!found) return found.error();
  if (!*found) return std::optional<Device>{};
  const rtnl::Link& link = **found;
  return std::optional{Device{.index = link.index,
                              .is_compatible = matches_plan(link.info, plan),
                              .is_configured = (link.flags & IFF_UP) != 0 && link.mtu == plan.mtu &&
                                               std::ranges::equal(link.mac, plan.mac)}};
}

Result<void> make_device(netlink::Socket& socket, const TunnelPlan& plan) {
  netlink::Writer out;
  begin_named(out, socket, NLM_F_CREATE | NLM_F_EXCL);
  // systemd replaces the MAC address of a device that was created without one.
  out.attribute(IFLA_ADDRESS, plan.mac);
  out.u32(IFLA_MTU, plan.mtu);
  out.nest(IFLA_LINKINFO, [&] {
    out.text(IFLA_INFO_KIND, "vxlan");
    out.nest(IFLA_INFO_DATA, [&] {
      out.u32(IFLA_VXLAN_ID, kTunnelVni);
      out.attribute(local_attribute(plan.self), plan.self.octets());
      out.u8(IFLA_VXLAN_LEARNING, 0);
      out.u16_be(IFLA_VXLAN_PORT, plan.port);
      // Routers report the path MTU instead of fragmenting the packets.
      if (plan.self.is_v4()) out.u8(IFLA_VXLAN_DF, VXLAN_DF_SET);
      // Group-based policy carries the packet mark in the VXLAN header. The rules clear all marks,
      // so packets are plain VXLAN. The option remains because earlier versions send marks, and
      // recreate a device that lacks it.
      out.attribute(IFLA_VXLAN_GBP, {});
    });
  });
  out.end();
  if (const auto done = socket.transact(out.bytes()); !done) {
    const bool is_unknown_type = done.error().value() == EOPNOTSUPP;
    return is_unknown_type ? missing_features_error({KernelFeature::vxlan}) : done.error();
  }
  // The device needs no IPv6 link-local address. This fails harmlessly without IPv6.
  netlink::Writer no_link_local;
  begin_named(no_link_local, socket, 0);
  no_link_local.nest(IFLA_AF_SPEC, [&] {
    no_link_local.nest(AF_INET6,
                       [&] { no_link_local.u8(IFLA_INET6_ADDR_GEN_MODE, IN6_ADDR_GEN_MODE_NONE); });
  });
  no_link_local.end();
  (void)socket.transact(no_link_local.bytes());
  return set_device(socket, plan);
}

Result<void> set_device(netlink::Socket& socket, const TunnelPlan& plan) {
  netlink::Writer out;
  begin_named(out, socket, 0, true);
  out.attribute(IFLA_ADDRESS, plan.mac);
  out.u32(IFLA_MTU, plan.mtu);
  out.end();
  return socket.transact(out.bytes());
}

}  // namespace muster::network::tunnel
