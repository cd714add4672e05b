#include "base/io/vxlan/device.hpp"

#include <algorithm>
#include <cerrno>
#include <net/if.h>
#include <sys/socket.h>

#include <linux/if_link.h>
#include <linux/rtnetlink.h>

#include "base/io/kernel_features.hpp"
#include "base/io/rtnetlink.hpp"

namespace muster::vxlan {
namespace {

std::uint16_t local_attribute(const IpAddress& self) {
  return self.is_v4() ? IFLA_VXLAN_LOCAL : IFLA_VXLAN_LOCAL6;
}

bool matches_spec(netlink::Bytes info, const DeviceSpec& spec) {
  const netlink::Bytes data = netlink::find(info, IFLA_INFO_DATA).value;
  return netlink::find(info, IFLA_INFO_KIND).text() == "vxlan" &&
         netlink::find(data, IFLA_VXLAN_ID).u32() == spec.vni &&
         netlink::find(data, IFLA_VXLAN_PORT).u16_be() == spec.port &&
         netlink::find(data, IFLA_VXLAN_LEARNING).u8() == 0 &&
         (netlink::find(data, IFLA_VXLAN_GBP).type == IFLA_VXLAN_GBP) == spec.group_policy &&
         rtnl::parse_address(netlink::find(data, local_attribute(spec.self)).value) == spec.self;
}

bool is_configured(const rtnl::Link& link, const DeviceSpec& spec) {
  return (link.flags & IFF_UP) != 0 && link.mtu == spec.mtu &&
         std::ranges::equal(link.mac, spec.mac);
}

void begin_named(netlink::Writer& out, netlink::Socket& socket, const DeviceSpec& spec,
                 std::uint16_t flags, bool up = false) {
  ifinfomsg info{};
  if (up) info.ifi_flags = info.ifi_change = IFF_UP;
  out.begin(RTM_NEWLINK, static_cast<std::uint16_t>(NLM_F_REQUEST | NLM_F_ACK | flags),
            socket.next_sequence(), info);
  out.text(IFLA_IFNAME, spec.name);
}

/// Brings the device up, which fails while another program has its port. Settings that `found`
/// already has are omitted: they would cause a link event, and with it an immediate retry.
Result<void> set_device(netlink::Socket& socket, const DeviceSpec& spec,
                        const rtnl::Link* found = nullptr) {
  netlink::Writer out;
  begin_named(out, socket, spec, 0, true);
  if (found == nullptr || !std::ranges::equal(found->mac, spec.mac))
    out.attribute(IFLA_ADDRESS, spec.mac);
  if (found == nullptr || found->mtu != spec.mtu) out.u32(IFLA_MTU, spec.mtu);
  out.end();
  return socket.transact(out.bytes());
}

Result<void> make_device(netlink::Socket& socket, const DeviceSpec& spec) {
  netlink::Writer out;
  begin_named(out, socket, spec, NLM_F_CREATE | NLM_F_EXCL);
  // systemd replaces the MAC address of a device that was created without one.
  out.attribute(IFLA_ADDRESS, spec.mac);
  out.u32(IFLA_MTU, spec.mtu);
  out.nest(IFLA_LINKINFO, [&] {
    out.text(IFLA_INFO_KIND, "vxlan");
    out.nest(IFLA_INFO_DATA, [&] {
      out.u32(IFLA_VXLAN_ID, spec.vni);
      out.attribute(local_attribute(spec.self), spec.self.octets());
      out.u8(IFLA_VXLAN_LEARNING, 0);
      out.u16_be(IFLA_VXLAN_PORT, spec.port);
      if (spec.dont_fragment && spec.self.is_v4()) out.u8(IFLA_VXLAN_DF, VXLAN_DF_SET);
      if (spec.group_policy) out.attribute(IFLA_VXLAN_GBP, {});
    });
  });
  out.end();
  if (const auto done = socket.transact(out.bytes()); !done) {
    const bool is_unknown_type = done.error().value() == EOPNOTSUPP;
    return is_unknown_type ? missing_features_error({KernelFeature::vxlan}) : done.error();
  }
  // The device needs no IPv6 link-local address. This fails harmlessly without IPv6.
  netlink::Writer no_link_local;
  begin_named(no_link_local, socket, spec, 0);
  no_link_local.nest(IFLA_AF_SPEC, [&] {
    no_link_local.nest(AF_INET6,
                       [&] { no_link_local.u8(IFLA_INET6_ADDR_GEN_MODE, IN6_ADDR_GEN_MODE_NONE); });
  });
  no_link_local.end();
  (void)socket.transact(no_link_local.bytes());
  return set_device(socket, spec);
}

}  // namespace

Result<Device> reconcile_device(netlink::Socket& socket, const DeviceSpec& spec) {
  auto found = rtnl::find_link(socket, spec.name);
  if (!found) return found.error();
  const bool is_usable = *found && matches_spec((*found)->info, spec);
  if (is_usable && is_configured(**found, spec)) return Device{(*found)->index, false};
  if (*found && !is_usable) {
    if (const auto done = rtnl::remove_link(socket, (*found)->index); !done) return done.error();
  }
  const auto done = is_usable ? set_device(socket, spec, &**found) : make_device(socket, spec);
  if (!done) return done.error();
  found = rtnl::find_link(socket, spec.name);
  if (!found) return found.error();
  if (!*found) return netlink::errno_code(ENODEV);
  return Device{(*found)->index, true};
}

}  // namespace muster::vxlan
