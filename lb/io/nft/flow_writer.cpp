#include <array>
#include <netinet/in.h>  // must precede the kernel's headers

#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_conntrack_tuple_common.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink_cttimeout.h>

#include "lb/io/nft/schema_parts.hpp"

namespace muster::lb::nft {
namespace {

/// A rejected flow needs its conntrack entry only until the ICMP error returns.
constexpr std::string_view kBriefPolicy = "brief";
constexpr std::uint32_t kBriefSeconds = 1;

}  // namespace

void FlowWriter::load_reply_source(std::uint32_t to) {
  const auto field = [this](std::uint32_t key, std::uint32_t reg) {
    expression("ct", [&] {
      out_.u32_be(NFTA_CT_KEY, key);
      out_.u32_be(NFTA_CT_DREG, reg);
      out_.u8(NFTA_CT_DIRECTION, IP_CT_DIR_REPLY);
    });
  };
  field(v4_ ? NFT_CT_SRC_IP : NFT_CT_SRC_IP6, to);
  field(NFT_CT_PROTO_SRC, to + address_size() / 4);
}

void FlowWriter::set_event_mask(std::uint32_t events) {
  expression("immediate", [&] {
    out_.u32_be(NFTA_IMMEDIATE_DREG, kReg);
    data(NFTA_IMMEDIATE_DATA, events);
  });
  expression("ct", [this] {
    out_.u32_be(NFTA_CT_KEY, NFT_CT_EVENTMASK);
    out_.u32_be(NFTA_CT_SREG, kReg);
  });
}

void FlowWriter::load_original_client(Protocol protocol) {
  match_protocol(protocol);
  original(v4_ ? NFT_CT_SRC_IP : NFT_CT_SRC_IP6, kReg);
  original(v4_ ? NFT_CT_DST_IP : NFT_CT_DST_IP6, after_address());
  original(NFT_CT_PROTO_DST, after_client() - 1);
}

/// Stores the lookup result in the packet priority, because nft cannot list an unused lookup.
void FlowWriter::match_balanced_udp() {
  match_conntrack(NFT_CT_STATUS, IPS_DST_NAT);
  load_original_service(Protocol::udp);
  lookup(set_name(Set::vips, Protocol::udp), kReg);
  set_priority();
}

void FlowWriter::match_draining_udp() {
  constexpr std::array<std::uint8_t, 2> kRefusalPort{};  // see reject_local_udp()
  match_conntrack(NFT_CT_STATUS, IPS_DST_NAT);
  match_protocol(Protocol::udp);
  payload(NFT_PAYLOAD_TRANSPORT_HEADER, 2, 2, kReg);
  compare(NFT_CMP_NEQ, kRefusalPort);
  load_original_service(Protocol::udp);
  must_be_in(set_name(Set::refused, Protocol::udp));
}

/// Rejecting in the output hook makes send() fail with EPERM, and for IPv4 the kernel sends no ICMP
/// error for a non-local address routed through `lo`. These rules instead redirect the datagram to
/// port 0 of this node, so that the client receives a normal "port unreachable" error.
void FlowWriter::reject_local_udp(std::string_view output) {
  timeout_policy(
      kBriefPolicy, Protocol::udp,
      {{CTA_TIMEOUT_UDP_UNREPLIED, kBriefSeconds}, {CTA_TIMEOUT_UDP_REPLIED, kBriefSeconds}});
  chain("nobody");
  count_refusals("nobody", Protocol::udp);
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
}

void FlowWriter::reject_local_udp_outside_range(std::string_view output) {
  rule(output, [this] {
    load_service(Protocol::udp);
    must_be_in(set_name(Set::refused, Protocol::udp));
    jump(NFT_GOTO, "nobody");
  });
}

}  // namespace muster::lb::nft
