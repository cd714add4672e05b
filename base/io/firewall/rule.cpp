#include "base/io/firewall/rule.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <net/if.h>
#include <netinet/in.h>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_conntrack_tuple_common.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/xt_CT.h>
#include <linux/rtnetlink.h>

#include "base/io/nft/table_writer.hpp"

namespace muster::firewall {
namespace {

/// The bytes of a register or header. An empty element is unknown.
using PartialBytes = std::vector<std::optional<std::uint8_t>>;

constexpr std::size_t kRegisterFileBytes = 80;  // the verdict register and four data registers
constexpr std::size_t kHeaderBytes = 40;        // enough for IPv6 and TCP
constexpr std::uint32_t kAbsentInterface = 0x7FFFFFFF;

PartialBytes known_bytes(netlink::Bytes bytes) {
  return {bytes.begin(), bytes.end()};
}

PartialBytes host_order(std::uint32_t number) {
  return known_bytes(nft::octets_of(number));
}

PartialBytes network_order(std::uint16_t number) {
  return {static_cast<std::uint8_t>(number >> 8), static_cast<std::uint8_t>(number & 0xFF)};
}

void place_bytes(PartialBytes& into, std::size_t offset, const PartialBytes& bytes) {
  for (std::size_t i = 0; i < bytes.size() && offset + i < into.size(); ++i) {
    into[offset + i] = bytes[i];
  }
}

PartialBytes slice_bytes(const PartialBytes& from, std::size_t offset, std::size_t size) {
  PartialBytes out(std::min(size, kRegisterFileBytes));
  for (std::size_t i = 0; i < out.size() && offset + i < from.size(); ++i)
    out[i] = from[offset + i];
  return out;
}

PartialBytes interface_name(const std::string& name) {
  PartialBytes out(IF_NAMESIZE, std::uint8_t{0});
  for (std::size_t i = 0; i < name.size() && i < out.size(); ++i) {
    out[i] = static_cast<std::uint8_t>(name[i]);
  }
  return out;
}

PartialBytes interface_index(const std::string& name) {
  const std::uint32_t index = ::if_nametoindex(name.c_str());
  return host_order(index == 0 ? kAbsentInterface : index);
}

PartialBytes header_bytes(const Packet& packet, std::uint32_t base) {
  PartialBytes header(kHeaderBytes);
  if (base == NFT_PAYLOAD_NETWORK_HEADER) {
    // Offsets from RFC 791 and RFC 8200.
    const bool v4 = packet.source.is_v4();
    if (v4) place_bytes(header, 6, network_order(0));  // not a fragment
    header[v4 ? 9 : 6] = nft::number_of(packet.protocol);
    place_bytes(header, v4 ? 12 : 8, known_bytes(packet.source.octets()));
    place_bytes(header, v4 ? 16 : 24, known_bytes(packet.destination.octets()));
  } else if (base == NFT_PAYLOAD_TRANSPORT_HEADER) {
    constexpr std::size_t kTcpFlags = 13;
    constexpr std::uint8_t kSynFlag = 0x02;
    constexpr std::uint8_t kSynAckFlags = 0x12;
    place_bytes(header, 0, network_order(packet.source_port));
    if (packet.port) place_bytes(header, 2, network_order(*packet.port));
    if (packet.protocol == Protocol::tcp) {
      header[kTcpFlags] = packet.is_response ? kSynAckFlags : kSynFlag;
    }
  }
  return header;
}

PartialBytes meta_value(const Packet& packet, std::uint32_t key) {
  constexpr std::uint16_t kEtherTypeV4 = 0x0800;
  constexpr std::uint16_t kEtherTypeV6 = 0x86DD;
  switch (key) {
    case NFT_META_L4PROTO:
      return {nft::number_of(packet.protocol)};
    case NFT_META_NFPROTO:
      return {nft::nf_family(packet.source.family())};
    case NFT_META_PROTOCOL:
      return network_order(packet.source.is_v4() ? kEtherTypeV4 : kEtherTypeV6);
    case NFT_META_PKTTYPE:
      return host_order(0);  // PACKET_HOST
    case NFT_META_IIFNAME:
      return interface_name(packet.in);
    case NFT_META_OIFNAME:
      return interface_name(packet.out);
    case NFT_META_IIF:
      return interface_index(packet.in);
    case NFT_META_OIF:
      return interface_index(packet.out);
    default:
      return PartialBytes(NFT_REG_SIZE);
  }
}

PartialBytes conntrack_value(const Packet& packet, std::uint32_t key, bool reply) {
  constexpr std::uint32_t kNewState = 1U << (IP_CT_NEW + 1);
  if (packet.is_response || packet.is_untracked) {
    const std::uint32_t state =
        packet.is_untracked ? NF_CT_STATE_UNTRACKED_BIT : NF_CT_STATE_BIT(IP_CT_ESTABLISHED);
    return key == NFT_CT_STATE ? host_order(state) : PartialBytes(NFT_REG_SIZE);
  }
  switch (key) {
    case NFT_CT_STATE:
      return host_order(kNewState);
    case NFT_CT_STATUS:
      return host_order(packet.before_dnat ? std::uint32_t{IPS_DST_NAT} : 0U);
    case NFT_CT_DIRECTION:
      return host_order(IP_CT_DIR_ORIGINAL);
    case NFT_CT_PROTOCOL:
      return {nft::number_of(packet.protocol)};
    case NFT_CT_SRC:
    case NFT_CT_SRC_IP:
    case NFT_CT_SRC_IP6:
      return known_bytes((reply ? packet.destination : packet.source).octets());
    case NFT_CT_DST:
    case NFT_CT_DST_IP:
    case NFT_CT_DST_IP6:
      if (reply) return known_bytes(packet.source.octets());
      return known_bytes(
          (packet.before_dnat ? packet.before_dnat->address : packet.destination).octets());
    default:
      return PartialBytes(NFT_REG_SIZE);
  }
}

/// Returns the sign of the comparison, or nothing if it depends on an unknown byte. For a test of
/// equality, any differing byte decides.
std::optional<int> compare_bytes(const PartialBytes& left, netlink::Bytes right, bool equality) {
  bool unknown = false;
  for (std::size_t i = 0; i < left.size() && i < right.size(); ++i) {
    if (!left[i]) {
      if (!equality) return std::nullopt;
      unknown = true;
    } else if (*left[i] != right[i]) {
      return *left[i] < right[i] ? -1 : 1;
    }
  }
  return unknown ? std::nullopt : std::optional{0};
}

/// The register machine of nf_tables, with unknown bytes.
class RuleEvaluator {
 public:
  /// Without a packet, only `is_translated` is known about it.
  RuleEvaluator(const Packet* packet, const SetLookup& lookup, bool is_translated = false)
      : packet_{packet}, lookup_{lookup}, is_translated_{is_translated} {}

  RuleResult run(const Rule& rule) {
    for (const Expression& expression : rule.expressions()) {
      current_ = expression;
      result_.match = std::min(result_.match, evaluate(expression.name));
      if (result_.match == Match::no || result_.verdict.kind != Verdict::Kind::next_rule) break;
    }
    return result_;
  }

 private:
  std::uint32_t number(std::uint16_t type) const { return current_.number(type); }
  netlink::Bytes constant(std::uint16_t type) const { return current_.constant(type); }
  std::size_t offset_of(std::uint16_t register_attribute) const {
    const std::size_t id = number(register_attribute);
    return id < NFT_REG32_00 ? id * NFT_REG_SIZE : NFT_REG_SIZE + (id - NFT_REG32_00) * 4;
  }
  PartialBytes load(std::uint16_t register_attribute, std::size_t size) const {
    return slice_bytes(registers_, offset_of(register_attribute), size);
  }
  /// Pads the value with zeros to a multiple of four bytes, as the kernel does.
  Match store(std::uint16_t register_attribute, PartialBytes value) {
    value.resize((value.size() + 3) / 4 * 4, std::uint8_t{0});
    place_bytes(registers_, offset_of(register_attribute), value);
    return Match::yes;
  }
  Match decide(Verdict::Kind kind) {
    result_.verdict.kind = kind;
    return Match::yes;
  }
  /// An expression that is not understood may change any register, and may end the rule.
  Match unknown() {
    registers_.assign(kRegisterFileBytes, std::nullopt);
    return Match::maybe;
  }

  Match evaluate(std::string_view name) {
    if (name == "counter" || name == "log" || current_.extension() == "comment") return Match::yes;
    if (name == "cmp") return compare();
    if (name == "range") return range();
    if (name == "bitwise") return bitwise();
    if (name == "lookup") return lookup();
    if (name == "immediate") return immediate();
    if (name == "target") return target(current_.extension());
    if (name == "reject") return decide(Verdict::Kind::drop);
    if (name == "queue") return decide(Verdict::Kind::accept);
    if (name == "nat" || name == "redir" || name == "masq") return decide(Verdict::Kind::translate);
    const bool sets_zone =
        name == "ct" && number(NFTA_CT_KEY) == NFT_CT_ZONE && number(NFTA_CT_SREG) != 0;
    if (name == "notrack" || sets_zone) return untrack();
    if (packet_ != nullptr) return read_packet(name, *packet_);
    const bool reads_status = name == "ct" && number(NFTA_CT_KEY) == NFT_CT_STATUS;
    return reads_status && is_translated_ ? store(NFTA_CT_DREG, host_order(IPS_DST_NAT))
                                          : unknown();
  }

  Match read_packet(std::string_view name, const Packet& packet) {
    if (name == "meta") return store(NFTA_META_DREG, meta_value(packet, number(NFTA_META_KEY)));
    if (name == "ct") {
      const bool reply = netlink::find(current_.data, NFTA_CT_DIRECTION).u8() == IP_CT_DIR_REPLY;
      return store(NFTA_CT_DREG, conntrack_value(packet, number(NFTA_CT_KEY), reply));
    }
    if (name == "payload") {
      return store(NFTA_PAYLOAD_DREG,
                   slice_bytes(header_bytes(packet, number(NFTA_PAYLOAD_BASE)),
                               number(NFTA_PAYLOAD_OFFSET), number(NFTA_PAYLOAD_LEN)));
    }
    if (name == "fib" && packet.has_local_destination &&
        number(NFTA_FIB_RESULT) == NFT_FIB_RESULT_ADDRTYPE &&
        number(NFTA_FIB_FLAGS) == NFTA_FIB_F_DADDR) {
      return store(NFTA_FIB_DREG, host_order(RTN_LOCAL));
    }
    return name == "match" ? evaluate_xt_match(current_, packet) : unknown();
  }

  Match compare() const {
    const std::uint32_t operation = number(NFTA_CMP_OP);
    const netlink::Bytes value = constant(NFTA_CMP_DATA);
    const auto sign =
        compare_bytes(load(NFTA_CMP_SREG, value.size()), value, operation <= NFT_CMP_NEQ);
    if (!sign || operation > NFT_CMP_GTE) return Match::maybe;
    // In the order of enum nft_cmp_ops.
    const std::array<bool, 6> holds{*sign == 0, *sign != 0,  (*sign < 0),
                                    *sign <= 0, (*sign > 0), *sign >= 0};
    return holds[operation] ? Match::yes : Match::no;
  }

  Match range() const {
    const netlink::Bytes first = constant(NFTA_RANGE_FROM_DATA);
    const PartialBytes value = load(NFTA_RANGE_SREG, first.size());
    const auto low = compare_bytes(value, first, false);
    const auto high = compare_bytes(value, constant(NFTA_RANGE_TO_DATA), false);
    if (!low || !high) return Match::maybe;
    const bool inside = *low >= 0 && *high <= 0;
    return inside == (number(NFTA_RANGE_OP) == NFT_RANGE_EQ) ? Match::yes : Match::no;
  }

  Match bitwise() {
    const netlink::Bytes mask = constant(NFTA_BITWISE_MASK);
    const netlink::Bytes flip = constant(NFTA_BITWISE_XOR);
    if (mask.empty() || mask.size() != flip.size()) return unknown();  // a shift
    PartialBytes value = load(NFTA_BITWISE_SREG, mask.size());
    for (std::size_t i = 0; i < value.size(); ++i) {
      if (!value[i] && mask[i] != 0) continue;
      value[i] = static_cast<std::uint8_t>((value[i].value_or(0) & mask[i]) ^ flip[i]);
    }
    return store(NFTA_BITWISE_DREG, value);
  }

  Match lookup() {
    const auto destination = netlink::find(current_.data, NFTA_LOOKUP_DREG).u32_be();
    if (destination && *destination != NFT_REG_VERDICT) return unknown();
    std::vector<std::uint8_t> key;
    for (const auto& byte : load(NFTA_LOOKUP_SREG, kRegisterFileBytes)) {
      if (!byte) break;
      key.push_back(*byte);
    }
    const RuleResult found = lookup_(netlink::find(current_.data, NFTA_LOOKUP_SET).text(), key);
    if (found.match == Match::maybe) {
      if (destination) decide(Verdict::Kind::unknown);
      return Match::maybe;
    }
    if (destination) result_.verdict = found.verdict;
    const bool inverted = (number(NFTA_LOOKUP_FLAGS) & NFT_LOOKUP_F_INV) != 0;
    return (found.match == Match::yes) != inverted ? Match::yes : Match::no;
  }

  Match immediate() {
    if (number(NFTA_IMMEDIATE_DREG) != NFT_REG_VERDICT) {
      return store(NFTA_IMMEDIATE_DREG, known_bytes(constant(NFTA_IMMEDIATE_DATA)));
    }
    result_.verdict = decode_verdict(netlink::find(current_.data, NFTA_IMMEDIATE_DATA).value);
    return Match::yes;
  }

  Match untrack() {
    result_.untracks = result_.match == Match::yes;
    return Match::yes;
  }

  Match target(std::string_view name) {
    if (name == "REJECT") return decide(Verdict::Kind::drop);
    if (name == "NFQUEUE") return decide(Verdict::Kind::accept);
    for (const char* const nat : {"DNAT", "REDIRECT", "SNAT", "MASQUERADE", "NETMAP"}) {
      if (name == nat) return decide(Verdict::Kind::translate);
    }
    const auto ct = name == "CT" ? current_.extension_info<xt_ct_target_info>() : std::nullopt;
    const bool untracks = ct && ((ct->flags & XT_CT_NOTRACK) != 0 || ct->zone != 0);
    return untracks || name == "NOTRACK" ? untrack() : Match::yes;
  }

  const Packet* packet_;
  const SetLookup& lookup_;
  bool is_translated_;
  PartialBytes registers_ = PartialBytes(kRegisterFileBytes);
  Expression current_;
  RuleResult result_;
};

}  // namespace

Verdict decode_verdict(netlink::Bytes data) {
  const netlink::Bytes verdict = netlink::find(data, NFTA_DATA_VERDICT).value;
  const auto code = netlink::find(verdict, NFTA_VERDICT_CODE).u32_be();
  if (!code) return {};
  const std::string chain{netlink::find(verdict, NFTA_VERDICT_CHAIN).text()};
  switch (static_cast<int>(*code)) {
    case NF_DROP:
      return {Verdict::Kind::drop};
    case NFT_JUMP:
      return {Verdict::Kind::jump, chain};
    case NFT_GOTO:
      return {Verdict::Kind::go_to, chain};
    case NFT_RETURN:
      return {Verdict::Kind::leave_chain};
    case NFT_CONTINUE:
    case NFT_BREAK:
      return {};
    default:
      return {Verdict::Kind::accept};
  }
}

RuleResult evaluate_rule(const Rule& rule, const Packet& packet, const SetLookup& lookup) {
  return RuleEvaluator{&packet, lookup}.run(rule);
}

RuleResult evaluate_for_all(const Rule& rule, bool only_translated) {
  const SetLookup any = [](std::string_view, netlink::Bytes) { return RuleResult{Match::maybe}; };
  return RuleEvaluator{nullptr, any, only_translated}.run(rule);
}

}  // namespace muster::firewall
