#include "base/io/conntrack.hpp"

#include <cerrno>
#include <netinet/in.h>
#include <vector>

#include <linux/netfilter/nf_conntrack_tcp.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>

#include "base/io/kernel_features.hpp"
#include "base/io/nft/fields.hpp"

namespace muster::conntrack {
namespace {

/// The limit of deletions per call. The next call finds the rest.
constexpr std::size_t kMaxStale = 1'000'000;

/// Filters by protocol only. This is the bit of CTA_PROTO_NUM in the kernel's nf_internals.h.
constexpr std::uint32_t kFilterProtocol = 1U << 3;

struct Flow {
  std::vector<std::uint8_t> original;  // CTA_TUPLE_ORIG, as the kernel wrote it
  std::uint32_t id = 0;                // network order, opaque
  std::optional<std::uint16_t> zone;
};

void begin(netlink::Writer& out, netlink::Socket& socket, std::uint16_t message, int flags,
           Family family) {
  const nfgenmsg header{
      .nfgen_family = static_cast<std::uint8_t>(family == Family::v4 ? AF_INET : AF_INET6),
      .version = NFNETLINK_V0,
      .res_id = 0};
  out.begin(static_cast<std::uint16_t>(NFNL_SUBSYS_CTNETLINK << 8 | message),
            static_cast<std::uint16_t>(NLM_F_REQUEST | flags), socket.next_sequence(), header);
}

Flow identify_flow(netlink::Bytes attributes) {
  const netlink::Bytes original = netlink::find(attributes, CTA_TUPLE_ORIG).value;
  return {.original = {original.begin(), original.end()},
          .id = netlink::find(attributes, CTA_ID).u32().value_or(0),
          .zone = netlink::find(attributes, CTA_ZONE).u16_be()};
}

std::optional<Flow> identify_if_stale(netlink::Bytes attributes, Family family,
                                      const IsStale& is_stale) {
  const netlink::Bytes original = netlink::find(attributes, CTA_TUPLE_ORIG).value;
  const auto destination = flow_end(original, family, IPPROTO_UDP, FlowEnd::destination);
  if (!destination) return std::nullopt;
  const auto server = flow_end(netlink::find(attributes, CTA_TUPLE_REPLY).value, family,
                               IPPROTO_UDP, FlowEnd::source);
  if (!is_stale(*destination, server)) return std::nullopt;
  return identify_flow(attributes);
}

Result<void> dump(netlink::Socket& socket, Family family, std::optional<std::uint8_t> protocol,
                  const std::function<void(netlink::Bytes)>& each) {
  netlink::Writer out;
  begin(out, socket, IPCTNL_MSG_CT_GET, NLM_F_DUMP, family);
  if (protocol) {
    out.nest(CTA_TUPLE_ORIG,
             [&] { out.nest(CTA_TUPLE_PROTO, [&] { out.u8(CTA_PROTO_NUM, *protocol); }); });
    out.nest(CTA_FILTER, [&] {
      out.u32(CTA_FILTER_ORIG_FLAGS, kFilterProtocol);
      out.u32(CTA_FILTER_REPLY_FLAGS, 0);
    });
  }
  out.end();
  const auto done = socket.request(out.bytes(), [&each](const netlink::Message& message) {
    each(message.attributes(sizeof(nfgenmsg)));
  });
  // EINTR means that the table changed during the dump. That is harmless: the dump still contains
  // every flow that existed throughout.
  if (done || done.error().value() == EINTR) return {};
  if (done.error().value() != EINVAL) return done.error();
  const KernelFeatures missing = find_missing_features(socket, {KernelFeature::conntrack_netlink});
  return missing.empty() ? done.error() : missing_features_error(missing);
}

Result<void> send_delete(netlink::Socket& socket, Family family, const Flow& flow) {
  netlink::Writer out;
  begin(out, socket, IPCTNL_MSG_CT_DELETE, NLM_F_ACK, family);
  out.attribute(CTA_TUPLE_ORIG | NLA_F_NESTED, flow.original);
  out.u32(CTA_ID, flow.id);  // protects a newer flow with the same tuple
  if (flow.zone) out.u16_be(CTA_ZONE, *flow.zone);
  out.end();
  return socket.transact(out.bytes());
}

}  // namespace

Result<void> each_flow(netlink::Socket& socket, Family family, std::optional<std::uint8_t> protocol,
                       const std::function<void(netlink::Bytes)>& each) {
  const auto filtered = dump(socket, family, protocol, each);
  return filtered || !protocol ? filtered : dump(socket, family, std::nullopt, each);
}

std::optional<Endpoint> flow_end(netlink::Bytes tuple, Family family, std::uint8_t protocol,
                                 FlowEnd which) {
  const bool source = which == FlowEnd::source;
  const netlink::Bytes ip = netlink::find(tuple, CTA_TUPLE_IP).value;
  const netlink::Bytes proto = netlink::find(tuple, CTA_TUPLE_PROTO).value;
  if (netlink::find(proto, CTA_PROTO_NUM).u8() != protocol) return std::nullopt;
  const auto port = Port::from(
      netlink::find(proto, source ? CTA_PROTO_SRC_PORT : CTA_PROTO_DST_PORT).u16_be().value_or(0));
  if (!port) return std::nullopt;
  const int type = family == Family::v4 ? (source ? CTA_IP_V4_SRC : CTA_IP_V4_DST)
                                        : (source ? CTA_IP_V6_SRC : CTA_IP_V6_DST);
  netlink::Bytes bytes = netlink::find(ip, static_cast<std::uint16_t>(type)).value;
  const auto address = nft::read_address(bytes, family);
  return address ? std::optional{Endpoint{*address, *port}} : std::nullopt;
}

Result<std::size_t> forget_udp(netlink::Socket& socket, Family family, const IsStale& is_stale) {
  std::vector<Flow> flows;
  const auto read = each_flow(socket, family, IPPROTO_UDP, [&](netlink::Bytes attributes) {
    if (flows.size() >= kMaxStale) return;
    if (auto flow = identify_if_stale(attributes, family, is_stale))
      flows.push_back(std::move(*flow));
  });
  if (!read) return read.error();
  std::size_t count = 0;
  for (const Flow& flow : flows) {
    const auto deleted = send_delete(socket, family, flow);
    if (!deleted && deleted.error().value() != ENOENT) return deleted.error();
    count += deleted ? 1U : 0U;
  }
  return count;
}

bool lacks_udp_flow(netlink::Socket& socket, const Endpoint& source, const Endpoint& destination) {
  const auto found = find_flow(socket, IPPROTO_UDP, source, destination);
  return !found && found.error().value() == ENOENT;
}

Result<std::vector<std::uint8_t>> find_flow(netlink::Socket& socket, std::uint8_t protocol,
                                            const Endpoint& source, const Endpoint& destination) {
  const bool v4 = source.address.is_v4();
  netlink::Writer out;
  begin(out, socket, IPCTNL_MSG_CT_GET, NLM_F_ACK, source.address.family());
  out.nest(CTA_TUPLE_ORIG, [&] {
    out.nest(CTA_TUPLE_IP, [&] {
      out.attribute(v4 ? CTA_IP_V4_SRC : CTA_IP_V6_SRC, source.address.octets());
      out.attribute(v4 ? CTA_IP_V4_DST : CTA_IP_V6_DST, destination.address.octets());
    });
    out.nest(CTA_TUPLE_PROTO, [&] {
      out.u8(CTA_PROTO_NUM, protocol);
      out.u16_be(CTA_PROTO_SRC_PORT, source.port.number());
      out.u16_be(CTA_PROTO_DST_PORT, destination.port.number());
    });
  });
  out.end();
  std::vector<std::uint8_t> flow;
  const auto found = socket.request(out.bytes(), [&flow](const netlink::Message& message) {
    const netlink::Bytes attributes = message.attributes(sizeof(nfgenmsg));
    flow.assign(attributes.begin(), attributes.end());
  });
  if (!found) return found.error();
  return flow;
}

TcpInfo tcp_info(netlink::Bytes flow) {
  const netlink::Bytes tcp =
      netlink::find(netlink::find(flow, CTA_PROTOINFO).value, CTA_PROTOINFO_TCP).value;
  const netlink::Bytes flags = netlink::find(tcp, CTA_PROTOINFO_TCP_FLAGS_ORIGINAL).value;
  const auto has_flag = [flags](int flag) { return !flags.empty() && (flags[0] & flag) != 0; };
  return {.state = netlink::find(tcp, CTA_PROTOINFO_TCP_STATE).u8().value_or(0),
          // Conntrack relaxes its window checks for such a connection.
          .has_missed_handshake = has_flag(IP_CT_TCP_FLAG_BE_LIBERAL),
          .has_client_closed_first = has_flag(IP_CT_TCP_FLAG_CLOSE_INIT),
          .has_unacknowledged_data = has_flag(IP_CT_TCP_FLAG_DATA_UNACKNOWLEDGED)};
}

Result<void> delete_flow(netlink::Socket& socket, Family family, netlink::Bytes attributes) {
  return send_delete(socket, family, identify_flow(attributes));
}

}  // namespace muster::conntrack
