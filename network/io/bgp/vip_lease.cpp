#include "network/io/bgp/vip_lease.hpp"

#include <algorithm>
#include <array>
#include <bit>
#include <cerrno>
#include <cstdint>
#include <sys/socket.h>

#include "base/io/rtnetlink.hpp"
#include "network/core/bgp.hpp"

namespace muster::network {
namespace {

/// Opens a message about the lease's address. The label identifies it in `ip address`.
void begin_lease_message(netlink::Writer& out, netlink::Socket& socket, std::uint16_t type,
                         std::uint16_t flags, Family family) {
  const IpAddress address = vip_lease_address(family);
  ifaddrmsg header{};
  header.ifa_family = AF_INET;
  header.ifa_prefixlen = Prefix::whole(address).length;
  header.ifa_scope = RT_SCOPE_HOST;
  header.ifa_index = rtnl::kLoopback;
  out.begin(type, flags, socket.next_sequence(), header);
  out.attribute(IFA_LOCAL, address.octets());
  out.text(IFA_LABEL, "lo:muster");
}

}  // namespace

Result<void> renew_vip_lease(Family family) {
  auto socket = netlink::Socket::open(NETLINK_ROUTE);
  if (!socket) return socket.error();
  ifa_cacheinfo lifetime{};
  lifetime.ifa_valid = static_cast<std::uint32_t>(kVipLeaseLifetime.count());
  lifetime.ifa_prefered = lifetime.ifa_valid;
  netlink::Writer out;
  begin_lease_message(out, *socket, RTM_NEWADDR,
                      NLM_F_REQUEST | NLM_F_ACK | NLM_F_CREATE | NLM_F_REPLACE, family);
  out.attribute(IFA_CACHEINFO, std::bit_cast<std::array<std::uint8_t, sizeof lifetime>>(lifetime));
  out.end();
  return socket->transact(out.bytes());
}

Result<std::size_t> revoke_vip_lease(Family family) {
  auto socket = netlink::Socket::open(NETLINK_ROUTE);
  if (!socket) return socket.error();
  // Reading needs no privileges, so a missing lease is never an error.
  const auto present = rtnl::addresses(*socket, Family::v4, rtnl::kLoopback);
  if (!present) return present.error();
  if (std::ranges::count(*present, vip_lease_address(family), &rtnl::Address::address) == 0) {
    return std::size_t{0};
  }
  netlink::Writer out;
  begin_lease_message(out, *socket, RTM_DELADDR, NLM_F_REQUEST | NLM_F_ACK, family);
  out.end();
  const auto done = socket->transact(out.bytes());
  if (!done && done.error().value() != EADDRNOTAVAIL) return done.error();  // or it just expired
  return std::size_t{1};
}

}  // namespace muster::network
