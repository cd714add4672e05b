#include "lb/io/ipset/sets.hpp"

#include <cerrno>
#include <netinet/in.h>
#include <sys/socket.h>

#include <linux/netfilter/ipset/ip_set.h>
#include <linux/netfilter/nfnetlink.h>

#include "base/io/rtnetlink.hpp"

namespace muster::lb::ipset {
namespace {

/// Supported since Linux 2.6.39.
constexpr std::uint8_t kProtocolVersion = 6;

void begin_list(netlink::Writer& out, netlink::Socket& socket) {
  const nfgenmsg header{.nfgen_family = AF_UNSPEC, .version = NFNETLINK_V0, .res_id = 0};
  out.begin(NFNL_SUBSYS_IPSET << 8 | IPSET_CMD_LIST, NLM_F_REQUEST | NLM_F_DUMP,
            socket.next_sequence(), header);
  out.u8(IPSET_ATTR_PROTOCOL, kProtocolVersion);
}

std::optional<IpAddress> address_in(netlink::Bytes element, std::uint16_t type) {
  const netlink::Bytes parts = netlink::find(element, type).value;
  const auto v4 = rtnl::parse_address(netlink::find(parts, IPSET_ATTR_IPADDR_IPV4).value);
  return v4 ? v4 : rtnl::parse_address(netlink::find(parts, IPSET_ATTR_IPADDR_IPV6).value);
}

Element element_of(netlink::Bytes data) {
  Element element;
  element.first = address_in(data, IPSET_ATTR_IP);
  element.second = address_in(data, IPSET_ATTR_IP2);
  element.length = netlink::find(data, IPSET_ATTR_CIDR).u8().value_or(0);
  element.interface = netlink::find(data, IPSET_ATTR_IFACE).text();
  if (const auto port = netlink::find(data, IPSET_ATTR_PORT).u16_be()) {
    element.port = Port::from(*port);
  }
  const auto protocol = netlink::find(data, IPSET_ATTR_PROTO).u8();
  if (protocol == IPPROTO_TCP) element.protocol = Protocol::tcp;
  if (protocol == IPPROTO_UDP) element.protocol = Protocol::udp;
  return element;
}

}  // namespace

Result<void> each_element(netlink::Socket& socket, std::string_view set,
                          const std::function<void(const Element&)>& each) {
  netlink::Writer out;
  begin_list(out, socket);
  out.text(IPSET_ATTR_SETNAME, set);
  out.end();
  const auto done = socket.request(out.bytes(), [&](const netlink::Message& message) {
    netlink::Attributes elements{
        netlink::find(message.attributes(sizeof(nfgenmsg)), IPSET_ATTR_ADT).value};
    while (const auto element = elements.next()) each(element_of(element->value));
  });
  if (!done && done.error().value() == ENOENT) return {};
  return done;
}

Result<std::map<std::string, Header>> headers(netlink::Socket& socket) {
  netlink::Writer out;
  begin_list(out, socket);
  out.u32_be(IPSET_ATTR_FLAGS, IPSET_FLAG_LIST_HEADER);
  out.end();
  std::map<std::string, Header> found;
  const auto done = socket.request(out.bytes(), [&](const netlink::Message& message) {
    const netlink::Bytes set = message.attributes(sizeof(nfgenmsg));
    const std::string name{netlink::find(set, IPSET_ATTR_SETNAME).text()};
    if (!name.starts_with("muster-") && !name.starts_with("muster6-")) return;
    const netlink::Bytes data = netlink::find(set, IPSET_ATTR_DATA).value;
    found[name] = {.references = netlink::find(data, IPSET_ATTR_REFERENCES).u32_be().value_or(0),
                   .elements = netlink::find(data, IPSET_ATTR_ELEMENTS).u32_be()};
  });
  if (!done) return done.error();
  return found;
}

}  // namespace muster::lb::ipset
