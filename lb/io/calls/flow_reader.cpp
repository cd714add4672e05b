#include "lb/io/calls/flow_reader.hpp"

#include <netinet/in.h>
#include <string>

#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_conntrack_tcp.h>
#include <linux/netfilter/nfnetlink_conntrack.h>
#include <linux/netfilter/nfnetlink_cttimeout.h>

#include "base/io/nft/tables.hpp"
#include "base/io/sysctl.hpp"
#include "lb/io/kernel/conntrack.hpp"
#include "lb/io/nft/schema.hpp"

namespace muster::lb {
namespace {

constexpr const char* kTable = "muster";

double conntrack_seconds(const std::string& name, double fallback) {
  const std::uint32_t seconds = conntrack_sysctl(name);
  return seconds > 0 ? seconds : fallback;
}

Flow::Stage stage_of(netlink::Bytes attributes, Protocol protocol) {
  if (protocol == Protocol::udp) {
    const auto status = netlink::find(attributes, CTA_STATUS).u32_be().value_or(0);
    return (status & IPS_ASSURED) != 0 ? Flow::Stage::open : Flow::Stage::closed;
  }
  switch (conntrack::tcp_info(attributes).state) {
    case TCP_CONNTRACK_SYN_SENT:
    case TCP_CONNTRACK_SYN_RECV:
    case TCP_CONNTRACK_ESTABLISHED:
    case TCP_CONNTRACK_CLOSE_WAIT:  // half-closed, possibly for an hour
      return Flow::Stage::open;
    case TCP_CONNTRACK_CLOSE:
      return Flow::Stage::reset;
    default:
      return Flow::Stage::closed;
  }
}

void add_flow(netlink::Bytes attributes, Protocol protocol, Family family, const AddressBook& book,
              Flows& flows) {
  const std::uint8_t number = protocol == Protocol::tcp ? IPPROTO_TCP : IPPROTO_UDP;
  const netlink::Bytes original = netlink::find(attributes, CTA_TUPLE_ORIG).value;
  const auto destination = flow_end(original, family, number, FlowEnd::destination);
  if (!destination || book.find_vip({protocol, *destination}) == nullptr) return;
  const auto source = flow_end(original, family, number, FlowEnd::source);
  if (!source) return;
  flows.add({.source = source->address,
             .port = source->port,
             .vip = {protocol, *destination},
             .stage = stage_of(attributes, protocol),
             .remaining_seconds =
                 static_cast<double>(netlink::find(attributes, CTA_TIMEOUT).u32_be().value_or(0))},
            book.is_node(source->address));
}

}  // namespace

double udp_retention_seconds(netlink::Socket& socket) {
  for (const Family family : {Family::v4, Family::v6}) {
    const auto timeout = muster::nft::read_flow_timeout(
        socket, family, kTable, nft::timeouts_name(Protocol::udp), CTA_TIMEOUT_UDP_UNREPLIED);
    if (timeout) return *timeout;
  }
  return conntrack_seconds("udp_timeout", Flows{}.udp_retention_seconds);
}

Flows read_flows(const AddressBook& book) {
  Flows flows;
  flows.tcp_retention_seconds =
      conntrack_seconds("tcp_timeout_time_wait", flows.tcp_retention_seconds);
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  if (!socket) return flows;
  flows.udp_retention_seconds = udp_retention_seconds(*socket);
  for (const Protocol protocol : {Protocol::tcp, Protocol::udp}) {
    for (const Family family : {Family::v4, Family::v6}) {
      if (!book.has_vips(protocol, family)) continue;
      const std::uint8_t number = protocol == Protocol::tcp ? IPPROTO_TCP : IPPROTO_UDP;
      const auto done = each_flow(*socket, family, number, [&](netlink::Bytes attributes) {
        add_flow(attributes, protocol, family, book, flows);
      });
      if (!done) return flows;
    }
  }
  return flows;
}

}  // namespace muster::lb
