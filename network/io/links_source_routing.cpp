#include <cerrno>
#include <map>
#include <sys/socket.h>
#include <utility>

#include <linux/fib_rules.h>
#include <linux/if_addr.h>
#include <linux/rtnetlink.h>

#include "base/io/nft/fields.hpp"
#include "base/prefix.hpp"
#include "network/io/links.hpp"

// Source-based routing for containers with several networks.
namespace muster::network::links {
namespace {

/// The gateway of each link, by interface index.
using Gateways = std::map<std::uint32_t, IpAddress>;

Gateways read_gateways(netlink::Socket& socket, Family family) {
  Gateways gateways;
  (void)each_route(socket, family, [&](const rtmsg& route, netlink::Bytes attributes) {
    if (route.rtm_table != RT_TABLE_MAIN) return;
    netlink::Bytes bytes = netlink::find(attributes, RTA_GATEWAY).value;
    const auto gateway = nft::read_address(bytes, family);
    const auto link = netlink::find(attributes, RTA_OIF).u32();
    if (gateway && link) gateways.try_emplace(*link, *gateway);
  });
  return gateways;
}

void write_rule(netlink::Writer& out, netlink::Socket& socket, std::uint8_t number,
                const IpAddress& from, std::uint32_t table) {
  fib_rule_hdr header{};
  header.family = number;
  header.src_len = Prefix::whole(from).length;
  header.action = FR_ACT_TO_TBL;
  out.begin(RTM_NEWRULE, NLM_F_REQUEST | NLM_F_CREATE | NLM_F_EXCL, socket.next_sequence(), header);
  out.attribute(FRA_SRC, from.octets());
  out.u32(FRA_TABLE, table);
  out.end();
}

void write_default_route(netlink::Writer& out, netlink::Socket& socket, std::uint8_t number,
                         std::uint32_t link, const IpAddress& gateway) {
  rtmsg header{};
  header.rtm_family = number;
  header.rtm_protocol = RTPROT_STATIC;
  header.rtm_type = RTN_UNICAST;
  header.rtm_flags = RTNH_F_ONLINK;
  out.begin(RTM_NEWROUTE, NLM_F_REQUEST | NLM_F_CREATE | NLM_F_EXCL, socket.next_sequence(),
            header);
  out.attribute(RTA_GATEWAY, gateway.octets());
  out.u32(RTA_OIF, link);
  out.u32(RTA_TABLE, kFirstTable + link);
  out.end();
}

}  // namespace

Result<void> add_source_routing(netlink::Socket& socket) {
  netlink::Writer out;
  for (const auto& [family, number] : {std::pair{Family::v4, std::uint8_t{AF_INET}},
                                       std::pair{Family::v6, std::uint8_t{AF_INET6}}}) {
    const Gateways gateways = read_gateways(socket, family);
    const auto own = addresses(socket, family);
    if (!own) return own.error();
    for (const auto& [link, gateway] : gateways) {
      write_default_route(out, socket, number, link, gateway);
      for (const Address& address : *own) {
        if (address.link != link || address.address.is_link_local()) continue;
        write_rule(out, socket, number, address.address, kFirstTable + link);
      }
    }
  }
  if (out.size() == 0) return {};
  out.flag_last(NLM_F_ACK);
  ErrorCode first;
  const auto done = socket.pipeline(out.bytes(), [&](std::uint32_t, const ErrorCode& error) {
    // The plugin of another network may have added the same entry.
    if (error.value() != EEXIST && !first) first = error;
  });
  if (first) return first;
  return done;
}

}  // namespace muster::network::links
