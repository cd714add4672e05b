#include "network/io/policy/policy_rule_writer.hpp"

#include <array>
#include <netinet/in.h>  // must precede the kernel's headers

#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/rtnetlink.h>

#include "base/io/nft/table_names.hpp"
#include "network/io/policy/policy_schema.hpp"

namespace muster::network::policy_schema {
namespace {

/// NAT gives some forwarded packets their node's address. The node lowers their TTL to this value,
/// which their sender cannot undo, so that other nodes do not take them for its own.
constexpr std::uint8_t kUnidentifiedTtl = 32;
constexpr std::uint32_t kTtlOffset = 8;
constexpr std::uint32_t kHopLimitOffset = 7;

}  // namespace

RuleWriter::RuleWriter(netlink::Writer& out, netlink::Socket& socket, Family family)
    : MatchWriter{out, socket, nft::kPolicyTable, family}, ip_family_{family} {}

void RuleWriter::accept_if(std::string_view chain, const std::function<void()>& match) {
  rule(chain, [&] {
    match();
    end(NF_ACCEPT);
  });
}

void RuleWriter::accept_established(std::string_view chain) {
  accept_if(chain, [this] {
    match_conntrack(NFT_CT_STATE, NF_CT_STATE_BIT(IP_CT_ESTABLISHED));
    match_without_syn();
  });
}

void RuleWriter::add_set(std::string_view name) {
  if (!added_sets_.emplace(name).second) return;
  set(name, {.key_type = address_type(), .key_size = address_size()});
}

void RuleWriter::add_counter(std::string_view name) {
  open(NFT_MSG_NEWOBJ, 0);
  out_.text(NFTA_OBJ_TABLE, name_);
  out_.text(NFTA_OBJ_NAME, name);
  out_.u32_be(NFTA_OBJ_TYPE, NFT_OBJECT_COUNTER);
  out_.nest(NFTA_OBJ_DATA, [] {});
  out_.end();
}

void RuleWriter::count(std::string_view counter) {
  expression("objref", [&] {
    out_.u32_be(NFTA_OBJREF_IMM_TYPE, NFT_OBJECT_COUNTER);
    out_.text(NFTA_OBJREF_IMM_NAME, counter);
  });
}

void RuleWriter::return_for_sources(std::string_view chain, const std::vector<Prefix>& ranges) {
  for (const Prefix& range : ranges) {
    rule(chain, [&] {
      match_source(range);
      end(NFT_RETURN);
    });
  }
}

void RuleWriter::match_entry_port(const AllowEntry& entry) {
  if (!entry.ports) return;
  match_protocol(entry.ports->protocol);
  match_port(kDestinationPortOffset, entry.ports->first.number(), entry.ports->last.number());
}

void RuleWriter::match_source_in(std::string_view set) {
  load_source(nft::kReg);
  must_be_in(set);
}

void RuleWriter::match_destination_in(std::string_view set) {
  load_destination(nft::kReg);
  must_be_in(set);
}

void RuleWriter::match_port(std::uint32_t offset, std::uint16_t first, std::uint16_t last) {
  payload(NFT_PAYLOAD_TRANSPORT_HEADER, offset, 2, nft::kReg);
  match_loaded_port(first, last);
}

void RuleWriter::match_loaded_port(std::uint16_t first, std::uint16_t last) {
  const auto bytes = [](std::uint16_t port) {
    return std::array{static_cast<std::uint8_t>(port >> 8), static_cast<std::uint8_t>(port)};
  };
  if (first == last) return compare(NFT_CMP_EQ, bytes(first));
  compare(NFT_CMP_GTE, bytes(first));
  compare(NFT_CMP_LTE, bytes(last));
}

void RuleWriter::match_ttl(std::uint32_t operation, std::uint8_t ttl) {
  payload(NFT_PAYLOAD_NETWORK_HEADER, v4_ ? kTtlOffset : kHopLimitOffset, 1, nft::kReg);
  compare(operation, {&ttl, 1});
}

void RuleWriter::match_unidentified() {
  match_ttl(NFT_CMP_LTE, kUnidentifiedTtl);
  match_source_in(kNodes);
}

void RuleWriter::match_reply() {
  constexpr std::uint8_t kReply = 1;  // IP_CT_DIR_REPLY
  conntrack(NFT_CT_DIRECTION);
  compare(NFT_CMP_EQ, {&kReply, 1});
}

void RuleWriter::match_without_syn() {
  constexpr std::uint32_t kFlagsOffset = 13;
  constexpr std::uint8_t kSyn = 0x02;
  constexpr std::uint8_t kNoFlags = 0;
  match_protocol(Protocol::tcp);
  payload(NFT_PAYLOAD_TRANSPORT_HEADER, kFlagsOffset, 1, nft::kReg);
  mask({&kSyn, 1});
  compare(NFT_CMP_EQ, {&kNoFlags, 1});
}

void RuleWriter::match_local_bridge(const NodeFile& node) {
  match_name(NFT_META_IIFKIND, "bridge");
  for (const std::string& uplink : node.uplink_bridges) {
    match_name(NFT_META_IIFNAME, uplink, NFT_CMP_NEQ);
  }
}

/// fib saddr type local, or its negation
void RuleWriter::match_source_type(std::uint32_t operation) {
  match_fib(NFT_FIB_RESULT_ADDRTYPE, NFTA_FIB_F_SADDR, RTN_LOCAL, operation);
}

/// ip ttl > 32 ip ttl set 32. The IPv4 checksum covers 16-bit words, so the protocol is rewritten
/// along with the TTL.
void RuleWriter::mark_unidentified() {
  constexpr std::uint32_t kChecksumOffset = 10;
  match_ttl(NFT_CMP_GT, kUnidentifiedTtl);
  if (v4_) {
    payload(NFT_PAYLOAD_NETWORK_HEADER, kTtlOffset, 2, nft::kReg);
    expression("bitwise", [this] {
      out_.u32_be(NFTA_BITWISE_SREG, nft::kReg);
      out_.u32_be(NFTA_BITWISE_DREG, nft::kReg);
      out_.u32_be(NFTA_BITWISE_LEN, 2);
      data(NFTA_BITWISE_MASK, std::array<std::uint8_t, 2>{0, 0xFF});
      data(NFTA_BITWISE_XOR, std::array<std::uint8_t, 2>{kUnidentifiedTtl, 0});
    });
  } else {
    expression("immediate", [this] {
      out_.u32_be(NFTA_IMMEDIATE_DREG, nft::kReg);
      data(NFTA_IMMEDIATE_DATA, netlink::Bytes{&kUnidentifiedTtl, 1});
    });
  }
  expression("payload", [this] {
    out_.u32_be(NFTA_PAYLOAD_SREG, nft::kReg);
    out_.u32_be(NFTA_PAYLOAD_BASE, NFT_PAYLOAD_NETWORK_HEADER);
    out_.u32_be(NFTA_PAYLOAD_OFFSET, v4_ ? kTtlOffset : kHopLimitOffset);
    out_.u32_be(NFTA_PAYLOAD_LEN, v4_ ? 2 : 1);
    out_.u32_be(NFTA_PAYLOAD_CSUM_TYPE, v4_ ? NFT_PAYLOAD_CSUM_INET : NFT_PAYLOAD_CSUM_NONE);
    out_.u32_be(NFTA_PAYLOAD_CSUM_OFFSET, v4_ ? kChecksumOffset : 0);
  });
}

}  // namespace muster::network::policy_schema
