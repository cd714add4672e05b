#include <cerrno>
#include <map>

#include <linux/fib_rules.h>

#include "base/prefix.hpp"
#include "network/io/links.hpp"

// Source-based routing for containers with several networks.
namespace muster::network::links {
namespace {

/// The gateway of each link, by interface index.
using Gateways = std::map<std::uint32_t, IpAddress>;

Gateways read_gateways(netlink::Socket& socket, Family family) {
  Gateways gateways;
  if (const auto all = rtnl::routes(socket, family, {.table = RT_TABLE_MAIN})) {
    for (const rtnl::Route& route : *all) {
      if (route.gateway && route.link != 0) gateways.try_emplace(route.link, *route.gateway);
    }
  }
  return gateways;
}

void write_rule(netlink::Writer& out, netlink::Socket& socket, const IpAddress& from,
                std::uint32_t table) {
  fib_rule_hdr header{};
  header.family = rtnl::address_family(from.family());
  header.src_len = Prefix::whole(from).length;
  header.action = FR_ACT_TO_TBL;
  out.begin(RTM_NEWRULE, NLM_F_REQUEST | NLM_F_CREATE | NLM_F_EXCL, socket.next_sequence(), header);
  out.attribute(FRA_SRC, from.octets());
  out.u32(FRA_TABLE, table);
  out.end();
}

}  // namespace

Result<void> add_source_routing(netlink::Socket& socket) {
  netlink::Writer out;
  for (const Family family : {Family::v4, Family::v6}) {
    const Gateways gateways = read_gateways(socket, family);
    const auto own = rtnl::addresses(socket, family);
    if (!own) return own.error();
    for (const auto& [link, gateway] : gateways) {
      rtnl::write_route(out, socket, RTM_NEWROUTE, NLM_F_CREATE | NLM_F_EXCL,
                        {.destination = rtnl::default_prefix(family),
                         .gateway = gateway,
                         .link = link,
                         .table = kFirstTable + link,
                         .flags = RTNH_F_ONLINK});
      for (const rtnl::Address& address : *own) {
        if (address.link != link || address.address.is_link_local()) continue;
        write_rule(out, socket, address.address, kFirstTable + link);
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
