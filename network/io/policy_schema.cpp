#include "network/io/policy_schema.hpp"

#include <algorithm>
#include <array>
#include <iterator>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/rtnetlink.h>

#include "base/io/nft/tables.hpp"
#include "base/policy_labels.hpp"
#include "base/sha1.hpp"
#include "network/io/policy_table.hpp"

namespace muster::network::policy_schema {
namespace {

/// Increment this with every change to the rules, so that existing tables are replaced.
constexpr int kPolicySchema = 2;

/// After DNAT (-100), and after IPVS (-98) in the output hook.
constexpr std::int32_t kPolicyPriority = -10;
constexpr std::uint32_t kTypeProtocol = 12;  // nft's inet_proto
constexpr std::uint64_t kDenialMilliseconds = 600'000;
constexpr std::uint64_t kRevokedMilliseconds = 86'400'000;
constexpr std::uint32_t kMaxRevoked = 100'000;
constexpr std::size_t kElementsPerMessage = 500;  // a message must stay below 64 KiB
constexpr std::uint32_t kSourcePortOffset = 0;
constexpr std::uint32_t kDestinationPortOffset = 2;
constexpr std::uint32_t kEstablishedBit = NF_CT_STATE_BIT(IP_CT_ESTABLISHED);

constexpr const char* kCheckChain = "check";
constexpr const char* kAuditChain = "audit";

std::string digest(std::string_view text) {
  constexpr std::size_t kBytes = 10;
  constexpr std::string_view kHex = "0123456789abcdef";
  const auto hash = sha1(text);
  std::string out;
  for (std::size_t i = 0; i < kBytes; ++i) out += {kHex[hash[i] >> 4], kHex[hash[i] & 15]};
  return out;
}

std::vector<Prefix> overlay_ranges(const NodeFile& node, Family family) {
  std::vector<Prefix> ranges;
  for (const NodeNetwork& network : node.networks) {
    if (family == Family::v4) ranges.push_back(network.cluster);
    if (family == Family::v6 && network.cluster6) ranges.push_back(*network.cluster6);
  }
  return ranges;
}

bool applies_to(const AllowEntry& entry, Family family) {
  return !entry.range || entry.range->address.family() == family;
}

}  // namespace

std::string comment(const NodeFile& node) {
  std::string settings;
  for (const Family family : {Family::v4, Family::v6}) {
    for (const Prefix& range : overlay_ranges(node, family)) settings += range.to_string() + ' ';
  }
  for (const Prefix& range : node.policy_always) settings += '<' + range.to_string() + ' ';
  for (const std::string& bridge : node.uplink_bridges) settings += bridge + ' ';
  return "muster policy, schema " + std::to_string(kPolicySchema) + ", " +
         std::string{to_string(node.policy_mode)} + ", " + digest(settings);
}

std::string group_set(std::string_view group) {
  return std::string{kGroupPrefix}.append(group);
}

std::vector<std::string> group_sets(const Policy& policy) {
  std::vector<std::string> sets{group_set(policy.group)};
  for (const AllowEntry& entry : policy.allow) {
    if (entry.is_group()) sets.push_back(group_set(entry.name));
  }
  return sets;
}

std::string chain_name(const Policy& policy) {
  return std::string{kPolicyPrefix} + policy.group + '_' + digest(allow_label(policy));
}

std::uint32_t rule_count(const Policy& policy, Family family) {
  const auto entries = std::ranges::count_if(
      policy.allow, [family](const AllowEntry& entry) { return applies_to(entry, family); });
  return static_cast<std::uint32_t>(entries) + 2;  // the own group, and the final verdict
}

Writer::Writer(netlink::Writer& out, netlink::Socket& socket, Family family)
    : OverlayRuleWriter{out, socket, kPolicyTable, family}, ip_family_{family} {}

std::uint32_t Writer::add_table(const NodeFile& node) {
  const std::uint32_t rules_before = counts_.rules;
  table(comment(node));
  set(kContainers,
      {.key_type = address_type(), .key_size = address_size(), .data_type = nft::kTypeVerdict});
  for (const char* name : {kKnown, kNodes, kEdges}) add_set(name);
  const std::uint32_t addresses = nft::concat(address_type(), address_type());
  dynamic_set(kDenials,
              {.key_type = nft::concat(nft::concat(addresses, kTypeProtocol), nft::kTypeService),
               .key_size = 2 * address_size() + 8},
              kDenialMilliseconds, kMaxKernelDenials);
  dynamic_set(
      kRevoked,
      {.key_type = nft::concat(nft::concat(addresses, nft::kTypeService), nft::kTypeService),
       .key_size = 2 * address_size() + 8},
      kRevokedMilliseconds, kMaxRevoked);
  for (const char* name : {kDeniedCounter, kAuditedCounter, kUnknownCounter}) add_counter(name);
  const std::vector<Prefix> ranges = overlay_ranges(node, ip_family_);
  add_rejection(kAuditChain, false, ranges);
  add_rejection(kDenyChain, node.policy_mode == PolicyMode::enforce, ranges);
  add_check_chain(node, ranges);
  add_hooks();
  return counts_.rules - rules_before;
}

/// Writes a chain for the packets that a container's labels do not allow.
void Writer::add_rejection(std::string_view name, bool enforce, const std::vector<Prefix>& ranges) {
  const int verdict = enforce ? NF_DROP : NF_ACCEPT;
  chain(name);
  // An invalid packet may belong to the container's own connection, which a reset would end.
  rule(name, [&] {
    match_conntrack(NFT_CT_STATE, NF_CT_STATE_INVALID_BIT);
    end(verdict);
  });
  record_denials(name);
  // The group of a new container may not have arrived yet. Its retransmission will pass.
  for (const Prefix& range : ranges) {
    rule(name, [&] {
      match_source(range);
      for (const char* known : {kKnown, kNodes}) {
        load_source(nft::kReg);
        must_not_be_in(known);
      }
      count(kUnknownCounter);
      end(verdict);
    });
  }
  rule(name, [&] { count(enforce ? kDeniedCounter : kAuditedCounter); });
  if (!enforce) return rule(name, [this] { end(NF_ACCEPT); });
  // ICMP errors are rate-limited, so a TCP client would hang.
  rule(name, [this] {
    match_protocol(Protocol::tcp);
    reject(NFT_REJECT_TCP_RST, 0);
  });
  rule(name, [this] { reject(NFT_REJECT_ICMP_UNREACH, v4_ ? 3 : 4); });  // port unreachable
}

/// These rules have no verdict, so a full set changes nothing.
void Writer::record_denials(std::string_view chain) {
  const std::uint32_t after_addresses = nft::kReg + address_size() / 2;
  for (const Protocol protocol : {Protocol::tcp, Protocol::udp}) {
    rule(chain, [&] {
      match_protocol(protocol);
      load_source(nft::kReg);
      load_destination(after_address());
      meta_load(NFT_META_L4PROTO, after_addresses);
      payload(NFT_PAYLOAD_TRANSPORT_HEADER, kDestinationPortOffset, 2, after_addresses + 1);
      expression("dynset", [this] {
        out_.text(NFTA_DYNSET_SET_NAME, kDenials);
        out_.u32_be(NFTA_DYNSET_OP, NFT_DYNSET_OP_UPDATE);
        out_.u32_be(NFTA_DYNSET_SREG_KEY, nft::kReg);
        out_.nest(NFTA_DYNSET_EXPR, [this] {
          out_.text(NFTA_EXPR_NAME, "counter");
          out_.nest(NFTA_EXPR_DATA, [] {});
        });
      });
    });
  }
}

/// Without this rule, conntrack would take the server's next segment for a new outgoing connection,
/// and the client's segments would pass as replies.
void Writer::reset_revoked(std::string_view chain) {
  const std::uint32_t after_addresses = nft::kReg + address_size() / 2;
  rule(chain, [&] {
    match_new();
    match_without_syn();
    load_source(nft::kReg);
    load_destination(after_address());
    payload(NFT_PAYLOAD_TRANSPORT_HEADER, kSourcePortOffset, 2, after_addresses);
    payload(NFT_PAYLOAD_TRANSPORT_HEADER, kDestinationPortOffset, 2, after_addresses + 1);
    must_be_in(kRevoked);
    reject(NFT_REJECT_TCP_RST, 0);
  });
}

void Writer::match_without_syn() {
  constexpr std::uint32_t kFlagsOffset = 13;
  constexpr std::uint8_t kSyn = 0x02;
  constexpr std::uint8_t kNoFlags = 0;
  match_protocol(Protocol::tcp);
  payload(NFT_PAYLOAD_TRANSPORT_HEADER, kFlagsOffset, 1, nft::kReg);
  mask({&kSyn, 1});
  compare(NFT_CMP_EQ, {&kNoFlags, 1});
}

/// Writes the exceptions that apply to all containers, and the jump to a container's chain.
void Writer::add_check_chain(const NodeFile& node, const std::vector<Prefix>& ranges) {
  const auto accept_if = [this](std::string_view chain, const auto& match) {
    rule(chain, [&] {
      match();
      end(NF_ACCEPT);
    });
  };
  // Containers on a local bridge count as their node, unless they have an overlay address.
  constexpr const char* kBridgeChain = "from_bridge";
  chain(kBridgeChain);
  for (const Prefix& range : ranges) {
    rule(kBridgeChain, [&] {
      match_source(range);
      end(NFT_RETURN);
    });
  }
  rule(kBridgeChain, [this] { end(NF_ACCEPT); });

  chain(kCheckChain);
  accept_if(kCheckChain, [this] { match_conntrack(NFT_CT_STATE, NF_CT_STATE_BIT(IP_CT_RELATED)); });
  accept_if(kCheckChain, [this] {
    constexpr std::uint8_t kReply = 1;  // IP_CT_DIR_REPLY
    conntrack(NFT_CT_DIRECTION);
    compare(NFT_CMP_EQ, {&kReply, 1});
  });
  for (const Prefix& range : node.policy_always) {
    if (range.address.family() != ip_family_) continue;
    accept_if(kCheckChain, [&] { match_entry({.name = {}, .range = range}); });
  }
  rule(kCheckChain, [&] {
    match_name(NFT_META_IIFKIND, "bridge");
    for (const std::string& uplink : node.uplink_bridges) {
      match_name(NFT_META_IIFNAME, uplink, NFT_CMP_NEQ);
    }
    jump(NFT_JUMP, kBridgeChain);
  });
  accept_if(kCheckChain, [this] {
    match_protocol(Protocol::tcp);
    match_port(kSourcePortOffset, kFirstProbePort, kLastProbePort);
    payload(NFT_PAYLOAD_NETWORK_HEADER, v4_ ? 8 : 7, 1, nft::kReg);  // TTL or hop limit
    compare(NFT_CMP_GTE, {&kMinProbeTtl, 1});
    match_source_in(kNodes);
  });
  rule(kCheckChain, [this] {
    load_destination(nft::kReg);
    lookup(kContainers, NFT_REG_VERDICT);
  });
}

void Writer::add_hooks() {
  constexpr const char* kOutputChain = "output";  // IPVS sends forwarded packets through this hook
  hook(kForwardChain, NF_INET_FORWARD, "filter", kPolicyPriority);
  hook(kOutputChain, NF_INET_LOCAL_OUT, "filter", kPolicyPriority);
  // A SYN or a UDP request is always checked, because its conntrack entry may date from a previous
  // container with the same address.
  for (const char* name : {kForwardChain, kOutputChain}) {
    rule(name, [&] {
      match_conntrack(NFT_CT_STATE, kEstablishedBit);
      match_without_syn();
      end(NF_ACCEPT);
    });
  }
  reset_revoked(kForwardChain);
  rule(kForwardChain, [this] { jump(NFT_GOTO, kCheckChain); });
  if (!v4_) {
    rule(kOutputChain, [this] {  // neighbor discovery
      match_source(*Prefix::parse("fe80::/10"));
      end(NF_ACCEPT);
    });
  }
  rule(kOutputChain, [this] {
    match_name_prefix(NFT_META_OIFNAME, kInterfacePrefix);
    expression("fib", [this] {
      out_.u32_be(NFTA_FIB_DREG, nft::kReg);
      out_.u32_be(NFTA_FIB_RESULT, NFT_FIB_RESULT_ADDRTYPE);
      out_.u32_be(NFTA_FIB_FLAGS, NFTA_FIB_F_SADDR);
    });
    compare(NFT_CMP_NEQ, nft::octets_of(std::uint32_t{RTN_LOCAL}));
    jump(NFT_GOTO, kCheckChain);
  });
}

void Writer::add_chain(const Policy& policy) {
  const std::string name = chain_name(policy);
  chain(name);
  nft::write_flush(out_, socket_, kPolicyTable, ip_family_, name);
  std::vector<AllowEntry> entries{{.name = policy.group}};
  entries.insert(entries.end(), policy.allow.begin(), policy.allow.end());
  for (const AllowEntry& entry : entries) {
    if (!applies_to(entry, ip_family_)) continue;
    rule(name, [&] {
      match_entry(entry);
      end(NF_ACCEPT);
    });
  }
  rule(name, [&] { jump(NFT_GOTO, policy.audit ? kAuditChain : kDenyChain); });
}

void Writer::match_entry(const AllowEntry& entry) {
  if (entry.range && entry.range->length > 0) match_source(*entry.range);
  if (entry.name == kAllowNodes) match_source_in(kNodes);
  if (entry.name == kAllowEdge) match_source_in(kEdges);
  if (entry.is_group()) match_source_in(group_set(entry.name));
  if (!entry.ports) return;
  match_protocol(entry.ports->protocol);
  match_port(kDestinationPortOffset, entry.ports->first.number(), entry.ports->last.number());
}

void Writer::match_source_in(std::string_view set) {
  load_source(nft::kReg);
  must_be_in(set);
}

void Writer::match_port(std::uint32_t offset, std::uint16_t first, std::uint16_t last) {
  const auto bytes = [](std::uint16_t port) {
    return std::array{static_cast<std::uint8_t>(port >> 8), static_cast<std::uint8_t>(port)};
  };
  payload(NFT_PAYLOAD_TRANSPORT_HEADER, offset, 2, nft::kReg);
  if (first == last) return compare(NFT_CMP_EQ, bytes(first));
  compare(NFT_CMP_GTE, bytes(first));
  compare(NFT_CMP_LTE, bytes(last));
}

void Writer::add_counter(std::string_view name) {
  open(NFT_MSG_NEWOBJ, 0);
  out_.text(NFTA_OBJ_TABLE, name_);
  out_.text(NFTA_OBJ_NAME, name);
  out_.u32_be(NFTA_OBJ_TYPE, NFT_OBJECT_COUNTER);
  out_.nest(NFTA_OBJ_DATA, [] {});
  out_.end();
}

void Writer::count(std::string_view counter) {
  expression("objref", [&] {
    out_.u32_be(NFTA_OBJREF_IMM_TYPE, NFT_OBJECT_COUNTER);
    out_.text(NFTA_OBJREF_IMM_NAME, counter);
  });
}

void Writer::add_set(std::string_view name) {
  set(name, {.key_type = address_type(), .key_size = address_size()});
}

void Writer::add_elements(std::string_view set, const std::vector<IpAddress>& addresses) {
  change_elements(NFT_MSG_NEWSETELEM, set, addresses, {});
}

void Writer::delete_elements(std::string_view set, const std::vector<IpAddress>& addresses) {
  change_elements(NFT_MSG_DELSETELEM, set, addresses, {});
}

void Writer::protect(const IpAddress& address, std::string_view chain) {
  change_elements(NFT_MSG_NEWSETELEM, kContainers, {address}, chain);
}

void Writer::revoke(const std::vector<Connection>& connections) {
  const auto key_of = [](const Connection& connection) {
    std::vector<std::uint8_t> key;
    for (const Endpoint* side : {&connection.server, &connection.client}) {
      std::ranges::copy(side->address.octets(), std::back_inserter(key));
    }
    for (const Endpoint* side : {&connection.server, &connection.client}) {
      const std::uint16_t port = side->port.number();
      // Each port is padded to a register.
      key.insert(key.end(),
                 {static_cast<std::uint8_t>(port >> 8), static_cast<std::uint8_t>(port), 0, 0});
    }
    return key;
  };
  for (std::size_t first = 0; first < connections.size(); first += kElementsPerMessage) {
    const std::size_t last = std::min(connections.size(), first + kElementsPerMessage);
    nft::begin(out_, NFT_MSG_NEWSETELEM, NLM_F_CREATE, socket_.next_sequence(), family_);
    out_.text(NFTA_SET_ELEM_LIST_TABLE, name_);
    out_.text(NFTA_SET_ELEM_LIST_SET, kRevoked);
    out_.nest(NFTA_SET_ELEM_LIST_ELEMENTS, [&] {
      for (std::size_t i = first; i < last; ++i) {
        out_.nest(NFTA_LIST_ELEM, [&] { data(NFTA_SET_ELEM_KEY, key_of(connections[i])); });
      }
    });
    out_.end();
  }
}

void Writer::change_elements(std::uint16_t message, std::string_view set,
                             const std::vector<IpAddress>& addresses, std::string_view chain) {
  const std::uint16_t flags = message == NFT_MSG_NEWSETELEM ? NLM_F_CREATE : 0;
  for (std::size_t first = 0; first < addresses.size(); first += kElementsPerMessage) {
    nft::begin(out_, message, flags, socket_.next_sequence(), family_);
    out_.text(NFTA_SET_ELEM_LIST_TABLE, name_);
    out_.text(NFTA_SET_ELEM_LIST_SET, set);
    out_.nest(NFTA_SET_ELEM_LIST_ELEMENTS, [&] {
      for (std::size_t i = first; i < std::min(addresses.size(), first + kElementsPerMessage);
           ++i) {
        out_.nest(NFTA_LIST_ELEM, [&] {
          data(NFTA_SET_ELEM_KEY, addresses[i].octets());
          if (!chain.empty()) out_.nest(NFTA_SET_ELEM_DATA, [&] { verdict(NFT_GOTO, chain); });
        });
      }
    });
    out_.end();
  }
}

void Writer::delete_set(std::string_view name) {
  nft::begin(out_, NFT_MSG_DELSET, 0, socket_.next_sequence(), family_);
  out_.text(NFTA_SET_TABLE, name_);
  out_.text(NFTA_SET_NAME, name);
  out_.end();
}

void Writer::delete_chain(std::string_view name) {
  nft::write_flush(out_, socket_, kPolicyTable, ip_family_, name);
  nft::begin(out_, NFT_MSG_DELCHAIN, 0, socket_.next_sequence(), family_);
  out_.text(NFTA_CHAIN_TABLE, name_);
  out_.text(NFTA_CHAIN_NAME, name);
  out_.end();
}

}  // namespace muster::network::policy_schema
