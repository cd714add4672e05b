// Corrects the source address of UDP responses.

#include "lb/io/nft/udp.hpp"

#include <netinet/in.h>  // must precede the kernel's headers

#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_conntrack_tuple_common.h>
#include <linux/netfilter/nf_tables.h>

#include "base/io/kernel_features.hpp"
#include "base/io/nft/fields.hpp"
#include "base/io/nft/tables.hpp"
#include "lb/io/nft/schema_parts.hpp"

namespace muster::lb::nft {
namespace {

/// Runs before conntrack (-200).
constexpr std::int32_t kResponsePriority = -300;
constexpr std::string_view kResponseMap = "udp_responses";
constexpr std::uint32_t kKeyAddress = kReg + 2;  // the register after the two ports
constexpr std::uint32_t kResponseEntrySeconds = 300;
/// The server ports of flows that did not fit into the map.
constexpr std::string_view kOverflowSet = "udp_overflow";
constexpr std::uint64_t kOverflowMilliseconds = 60'000;  // two reconciliations
constexpr std::uint32_t kMaxOverflowPorts = 256;

}  // namespace

/// A server bound to the wildcard address responds from the address nearest to the client. If that
/// differs from the DNAT target, conntrack does not match the response and the client drops it.
/// These rules correct the source address before conntrack runs. Masquerading would also work, but
/// would hide the client's address.
void VipTableWriter::udp_response_chains(std::initializer_list<std::function<void()>> vip_matches,
                                         std::uint32_t capacity) {
  const std::uint32_t request_destination = kKeyAddress + address_size() / 4;
  // The ports come first, because nft 1.0.6 cannot list a rule whose map key starts with an IPv6
  // address.
  dynamic_set(kResponseMap,
              {.key_type = concat(concat(kTypeService, kTypeService), address_type()),
               .key_size = 8 + address_size(),
               .data_type = address_type(),
               .data_size = address_size()},
              0, capacity);
  dynamic_set(kOverflowSet, {.key_type = kTypeService, .key_size = 2}, kOverflowMilliseconds,
              kMaxOverflowPorts);
  const auto load_request = [&] {
    match_protocol(Protocol::udp);
    payload(NFT_PAYLOAD_TRANSPORT_HEADER, 0, 2, kReg);
    payload(NFT_PAYLOAD_TRANSPORT_HEADER, 2, 2, kReg + 1);
    load_source(kKeyAddress);
    load_destination(request_destination);
  };
  chain("record_udp");
  rule("record_udp", [&] {
    load_request();
    dynset(kResponseMap, NFT_DYNSET_OP_UPDATE, request_destination, kResponseEntrySeconds);
    end(NF_ACCEPT);  // not reached if the map is full
  });
  rule("record_udp", [&] {
    match_protocol(Protocol::udp);
    payload(NFT_PAYLOAD_TRANSPORT_HEADER, 2, 2, kReg);
    dynset(kOverflowSet, NFT_DYNSET_OP_UPDATE);
  });
  chain("udp_request");
  for (const auto& match_vip : vip_matches) {
    rule("udp_request", [&] {
      match_vip();
      load_zero();  // otherwise nft omits the protocol from its listing
      set_priority();
      jump(NFT_GOTO, "record_udp");
    });
  }
  // The response to a request without a VIP has the same key, and must keep its source address.
  rule("udp_request", [&] {
    load_request();
    dynset(kResponseMap, NFT_DYNSET_OP_DELETE, request_destination);
  });
}

void VipTableWriter::udp_response_hooks(std::int32_t priority) {
  hook("own_servers", NF_INET_LOCAL_IN, "filter", priority);
  rule("own_servers", [&] {
    match_protocol(Protocol::udp);
    conntrack(NFT_CT_DIRECTION);
    constexpr std::uint8_t kOriginal = IP_CT_DIR_ORIGINAL;
    compare(NFT_CMP_EQ, {&kOriginal, 1});
    jump(NFT_GOTO, "udp_request");
  });
  hook(kUdpResponseHook, NF_INET_LOCAL_OUT, "filter", kResponsePriority);
  // The empty chain stays, because read_optional_rules() recognizes these hooks by it.
  if (are_header_changes_forbidden()) return;
  rule(kUdpResponseHook, [&] {
    match_protocol(Protocol::udp);
    payload(NFT_PAYLOAD_TRANSPORT_HEADER, 2, 2, kReg);
    payload(NFT_PAYLOAD_TRANSPORT_HEADER, 0, 2, kReg + 1);
    load_destination(kKeyAddress);
    lookup(kResponseMap, kReg);
    store_source(kReg);
  });
}

std::optional<Limit> read_udp_response_limit(const std::vector<std::string>& tables) {
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  if (!socket) return std::nullopt;
  bool exists = false;
  bool overflowed = false;
  const auto note_elements = [&overflowed](const netlink::Message& message) {
    muster::nft::each_element(message, [&overflowed](netlink::Bytes) { overflowed = true; });
  };
  for (const std::string& table : tables) {
    for (const Family family : {Family::v4, Family::v6}) {
      if (muster::nft::dump_set(*socket, family, table, kOverflowSet, note_elements)) exists = true;
    }
  }
  if (!exists) return std::nullopt;
  return Limit{.name = "udp_responses",
               .used = overflowed ? 1U : 0U,
               .most = 1,
               .what = "the table of UDP flows to this node's tasks",
               .remedy =
                   "reuse UDP sockets in the clients; while the table is full, tasks that are "
                   "bound to all addresses cannot respond to new local clients"};
}

}  // namespace muster::lb::nft
