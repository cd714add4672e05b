// The UDP-specific rules: source address correction for responses, and rejections that local
// clients can interpret.

#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_conntrack_tuple_common.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink_cttimeout.h>

#include "lb/io/nft/schema_parts.hpp"

namespace muster::lb::nft {
namespace {

/// Runs before conntrack (-200).
constexpr std::int32_t kResponsePriority = -300;
constexpr std::string_view kResponseMap = "answers_udp";
constexpr std::uint32_t kMaxResponseEntries = 65536;  // further clients get no correction
constexpr std::uint32_t kResponseEntrySeconds = 300;

/// A rejected flow needs its conntrack entry only until the ICMP error returns.
constexpr std::string_view kBriefPolicy = "brief";
constexpr std::uint32_t kBriefSeconds = 1;

}  // namespace

/// A server bound to the wildcard address responds from the address nearest to the client. If that
/// differs from the DNAT target, conntrack does not match the response and the client drops it.
/// These rules correct the source address before conntrack runs. Masquerading would also work, but
/// would hide the client's address.
void VipTableWriter::correct_udp_response_source(std::int32_t priority,
                                                 const std::function<void()>& match_vip) {
  const std::uint32_t address = kReg + 2;
  const std::uint32_t request_destination = address + address_size() / 4;
  // The ports come first, because nft 1.0.6 cannot list a rule whose map key starts with an IPv6
  // address.
  dynamic_set(kResponseMap,
              {.key_type = concat(concat(kTypeService, kTypeService), address_type()),
               .key_size = 8 + address_size(),
               .data_type = address_type(),
               .data_size = address_size()},
              0, kMaxResponseEntries);
  hook("own_servers", NF_INET_LOCAL_IN, "filter", priority);
  rule("own_servers", [&] {
    conntrack(NFT_CT_DIRECTION);
    constexpr std::uint8_t kOriginal = IP_CT_DIR_ORIGINAL;
    compare(NFT_CMP_EQ, {&kOriginal, 1});
    match_vip();
    load_zero();  // otherwise nft omits the protocol from its listing
    set_priority();
    payload(NFT_PAYLOAD_TRANSPORT_HEADER, 0, 2, kReg);
    payload(NFT_PAYLOAD_TRANSPORT_HEADER, 2, 2, kReg + 1);
    load_source(address);
    load_destination(request_destination);
    dynset(kResponseMap, NFT_DYNSET_OP_UPDATE, request_destination, kResponseEntrySeconds);
  });
  hook("own_answers", NF_INET_LOCAL_OUT, "filter", kResponsePriority);
  rule("own_answers", [&] {
    match_protocol(Protocol::udp);
    payload(NFT_PAYLOAD_TRANSPORT_HEADER, 2, 2, kReg);
    payload(NFT_PAYLOAD_TRANSPORT_HEADER, 0, 2, kReg + 1);
    load_destination(address);
    lookup(kResponseMap, kReg);
    store_source(kReg);
  });
}

/// Stores the lookup result in the packet priority, because nft cannot list an unused lookup.
void FlowWriter::match_balanced_udp() {
  match_conntrack(NFT_CT_STATUS, IPS_DST_NAT);
  load_original_service(Protocol::udp);
  lookup(set_name(Set::vips, Protocol::udp), kReg);
  set_priority();
}

/// Rejecting in the output hook makes send() fail with EPERM, and for IPv4 the kernel sends no ICMP
/// error for a non-local address routed through `lo`. These rules instead redirect the datagram to
/// port 0 of this node, so that the client receives a normal "port unreachable" error.
void FlowWriter::reject_local_udp(std::string_view output) {
  timeout_policy(
      kBriefPolicy, Protocol::udp,
      {{CTA_TIMEOUT_UDP_UNREPLIED, kBriefSeconds}, {CTA_TIMEOUT_UDP_REPLIED, kBriefSeconds}});
  chain("nobody");
  rule("nobody", [this] {
    match_protocol(Protocol::udp);  // redundant, but nft needs it to parse its own listing
    set_timeout(kBriefPolicy);
    load_source(kReg);
    load_zero(after_address());
    dnat(kReg);
  });
  if (options_.range) {
    rule(output, [this] {
      match_protocol(Protocol::udp);
      match_range(*options_.range);
      jump(NFT_GOTO, "nobody");
    });
  }
  rule(output, [this] {
    load_service(Protocol::udp);
    must_be_in(set_name(Set::refused, Protocol::udp));
    jump(NFT_GOTO, "nobody");
  });
}

}  // namespace muster::lb::nft
