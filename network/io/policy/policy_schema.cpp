#include "network/io/policy/policy_schema.hpp"

#include <algorithm>
#include <array>
#include <iterator>
#include <netinet/in.h>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/rtnetlink.h>

#include "base/hex.hpp"
#include "base/io/nft/fields.hpp"
#include "base/io/nft/tables.hpp"
#include "base/policy_labels.hpp"
#include "base/sha1.hpp"
#include "base/text.hpp"
#include "network/core/docker_containers.hpp"
#include "network/core/new_containers.hpp"
#include "network/io/policy/policy_egress.hpp"
#include "network/io/policy/policy_table.hpp"

namespace muster::network::policy_schema {
namespace {

/// Increment this with every change to the base rules, so that existing tables are replaced.
constexpr int kPolicySchema = 5;

/// After DNAT (-100), and after IPVS (-98) in the output hook.
constexpr std::int32_t kPolicyPriority = -10;
constexpr std::int32_t kHostPortPriority = -105;  // after VIPs (-110)
constexpr std::int32_t kRelayPriority = 94;       // before the overlay's source NAT (95 and 100)
constexpr std::uint32_t kMaxBridgedSources = 65536;
constexpr std::uint32_t kTypeProtocol = 12;  // nft's inet_proto
constexpr std::uint64_t kDenialMilliseconds = 600'000;
constexpr std::uint64_t kRevokedMilliseconds = 86'400'000;
constexpr std::uint32_t kMaxRevoked = 100'000;
constexpr std::size_t kElementsPerMessage = 500;  // a message must stay below 64 KiB

constexpr const char* kCheckChain = "check";
constexpr const char* kAuditChain = "audit";
constexpr const char* kRecordChain = "record";
constexpr const char* kOwnNodeChain = "from_own_node";
constexpr const char* kBridgeChain = "from_bridge";
constexpr const char* kDockerChain = "from_docker";
constexpr const char* kMarkChain = "mark_outside_clients";
constexpr const char* kDestinationChain = "by_destination";
constexpr std::string_view kRemoteAllowPrefix = "remote_allow_";

std::string digest(std::string_view text) {
  constexpr std::size_t kBytes = 10;
  const auto hash = sha1(text);
  return to_hex(netlink::Bytes{hash}.first(kBytes));
}

/// The inverse of remote_allow_set(). Returns no entry for an invalid name.
std::vector<AllowEntry> entries_of_allow_set(std::string_view name) {
  std::string text;
  for (std::size_t i = kRemoteAllowPrefix.size(); i + 1 < name.size(); i += 2) {
    text += static_cast<char>(parse_number<std::uint8_t>(name.substr(i, 2), 16).value_or(0xFF));
  }
  const auto policy = parse_policy("unused", text);
  return policy ? policy->allow : std::vector<AllowEntry>{};
}

std::string caller_chain(CallerKind kind) {
  return std::string{"record_"} + kCallerSets[static_cast<std::size_t>(kind)];
}

std::vector<Prefix> overlay_ranges(const NodeFile& node, Family family) {
  std::vector<Prefix> ranges;
  for (const NodeNetwork& network : node.networks) {
    if (family == Family::v4) ranges.push_back(network.cluster);
    if (family == Family::v6 && network.cluster6) ranges.push_back(*network.cluster6);
  }
  return ranges;
}

std::vector<AllowEntry> entries_with_own_group(const Policy& policy) {
  std::vector<AllowEntry> entries = policy.allow;
  if (!policy.group.empty()) entries.insert(entries.begin(), {.name = policy.group});
  return entries;
}

netlink::Bytes key_bytes(const IpAddress& address) {
  return address.octets();
}

ElementBytes key_bytes(const Connection& connection) {
  const auto& [server, client] = connection;
  ElementBytes key;
  for (const nft::Fields& part : {nft::Fields{}.address(server.address).address(client.address),
                                  nft::Fields{}.port(server.port).port(client.port)}) {
    std::ranges::copy(part.bytes(), std::back_inserter(key));
  }
  return key;
}

}  // namespace

std::string comment(const NodeFile& node) {
  std::string settings;
  for (const Family family : {Family::v4, Family::v6}) {
    for (const Prefix& range : overlay_ranges(node, family)) settings += range.to_string() + ' ';
    for (const Prefix& half : docker_subnets(node, family)) settings += half.to_string() + ' ';
    for (const Prefix& subnet : own_subnets(node, family)) settings += subnet.to_string() + ' ';
  }
  for (const Prefix& range : node.policy_always) settings += '<' + range.to_string() + ' ';
  for (const std::string& block : node.policy_egress_deny) settings += '>' + block + ' ';
  for (const Prefix& own : node.policy_own_addresses) settings += '=' + own.to_string() + ' ';
  for (const std::string& bridge : node.uplink_bridges) settings += bridge + ' ';
  if (node.policy_default_deny) settings += "default deny";
  // With any other word, 0.9.0's muster-cni would replace the table and open the held containers.
  return "muster policy, schema " + std::to_string(kPolicySchema) + ", enforce, " +
         digest(settings);
}

std::string mode_marker(PolicyMode mode) {
  return std::string{"mode_"}.append(to_string(mode));
}

std::string group_set(std::string_view group) {
  return std::string{kGroupPrefix}.append(group);
}

std::vector<std::string> group_sets(const Policy& policy) {
  std::vector<std::string> sets;
  for (const AllowEntry& entry : entries_with_own_group(policy)) {
    if (entry.is_group()) sets.push_back(group_set(entry.name));
  }
  return sets;
}

std::string range_set(const Prefix& range) {
  return "nodes_in_" + digest(range.to_string());
}

std::vector<Prefix> ranges_of(const Policy& policy) {
  std::vector<Prefix> ranges;
  for (const AllowEntry& entry : policy.allow) {
    if (entry.range) ranges.push_back(*entry.range);
  }
  return ranges;
}

std::vector<Prefix> ranges_of(const NodeFile& node) {
  std::vector<Prefix> ranges = node.policy_always;
  for (const EgressBlock& block : egress_blocks(node)) {
    if (block.destination.range) ranges.push_back(*block.destination.range);
  }
  return ranges;
}

std::string remote_port_map(Protocol protocol) {
  return std::string{kRemotePrefix}.append(to_string(protocol)).append("_ports");
}

std::string blocked_port_set(const EgressBlock& block, Protocol protocol) {
  return std::string{kBlockedPortsPrefix}.append(to_string(protocol)) + '_' +
         digest(to_string(block.destination));
}

std::set<std::string> blocked_port_sets(const NodeFile& node) {
  std::set<std::string> names;
  for (const EgressBlock& block : egress_blocks(node)) {
    for (const Protocol protocol : {Protocol::tcp, Protocol::udp}) {
      names.insert(blocked_port_set(block, protocol));
    }
  }
  return names;
}

std::string remote_allow_set(const AllowEntry& entry) {
  const std::string text = to_string(entry);
  return std::string{kRemoteAllowPrefix} + to_hex(text);
}

std::set<std::string> remote_allow_sets(const RemoteElements& elements) {
  std::set<std::string> names;
  for (const auto& [element, value] : elements) {
    if (element.first.starts_with(kRemoteAllowPrefix)) names.insert(element.first);
  }
  return names;
}

std::string chain_name(const Policy& policy) {
  return std::string{kPolicyPrefix} + policy.group + '_' + digest(allow_label(policy));
}

std::uint32_t rule_count(const Policy& policy, Family family) {
  std::uint32_t count = 2;  // for unidentified callers, and the final verdict
  for (const AllowEntry& entry : entries_with_own_group(policy)) {
    count += has_range_in(entry, family) ? 2U : 1U;
  }
  return count;
}

void Writer::add_table(const NodeFile& node, const std::set<std::string>& allow_sets) {
  table(comment(node));
  add_fixed_sets(node);
  for (const char* name :
       {kDeniedCounter, kAuditedCounter, kUnknownCounter, kLocalCounter, kPickedUpCounter}) {
    add_counter(name);
  }
  add_counter(mode_marker(node.policy_mode));
  const std::vector<Prefix> ranges = overlay_ranges(node, ip_family_);
  add_caller_chains();
  add_rejection(kAuditChain, false, ranges);
  add_rejection(kDenyChain, node.policy_mode == PolicyMode::enforce, ranges);
  add_own_node_chains(node, ranges);
  add_destination_chain(node, ranges, allow_sets);
  add_marking_chain(node, ranges);
  add_check_chain(node, ranges);
  add_hooks(node);
  add_nat_hooks(node, ranges);
  write_egress_rules(out_, socket_, node, ip_family_);
}

void Writer::add_fixed_sets(const NodeFile& node) {
  set(kContainers,
      {.key_type = address_type(), .key_size = address_size(), .data_type = nft::kTypeVerdict});
  for (const char* name : {kKnown, kNodes, kEdges, kRelays, kRemoteProtected, kRemoteAudited}) {
    add_set(name);
  }
  for (const Prefix& range : ranges_of(node)) add_set(range_set(range));
  for (const EgressBlock& block : egress_blocks(node)) {
    for (const std::string& group : block.exempt_groups) add_set(group_set(group));
  }
  for (const std::string& name : blocked_port_sets(node)) set(name, service_shape());
  nft::SetShape port_map = service_shape();
  port_map.data_type = port_map.key_type;
  port_map.data_size = port_map.key_size;
  for (const Protocol protocol : {Protocol::tcp, Protocol::udp}) {
    set(remote_port_map(protocol), port_map);
  }
  const std::uint32_t addresses = nft::concat(address_type(), address_type());
  for (const char* name : kCallerSets) {
    dynamic_set(name,
                {.key_type = nft::concat(nft::concat(addresses, kTypeProtocol), nft::kTypeService),
                 .key_size = 2 * address_size() + 8},
                kDenialMilliseconds, kMaxKernelDenials);
  }
  dynamic_set(
      kRevoked,
      {.key_type = nft::concat(nft::concat(addresses, nft::kTypeService), nft::kTypeService),
       .key_size = 2 * address_size() + 8},
      kRevokedMilliseconds, kMaxRevoked);
  dynamic_set(kBridged, {.key_type = address_type(), .key_size = address_size()},
              kDenialMilliseconds, kMaxBridgedSources);
}

/// Writes a chain for the packets that a container's labels do not allow.
void Writer::add_rejection(std::string_view name, bool enforce, const std::vector<Prefix>& ranges) {
  const int verdict = enforce ? NF_DROP : NF_ACCEPT;
  chain(name);
  accept_if(name, [this] {
    match_conntrack(NFT_CT_STATE, NF_CT_STATE_UNTRACKED_BIT);
    meta_load(NFT_META_PRIORITY, nft::kReg);
    compare(NFT_CMP_EQ, nft::octets_of(kWakePriority));
  });
  // An invalid packet may belong to the container's own connection, which a reset would end.
  rule(name, [&] {
    match_conntrack(NFT_CT_STATE, NF_CT_STATE_INVALID_BIT);
    end(verdict);
  });
  rule(name, [this] { jump(NFT_JUMP, kRecordChain); });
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

/// Writes a chain for each CallerKind that records the packet, and one that selects among them.
/// These rules have no verdict, so a full set changes nothing.
void Writer::add_caller_chains() {
  const std::uint32_t after_addresses = nft::kReg + address_size() / 2;
  for (std::size_t kind = 0; kind < kCallerSets.size(); ++kind) {
    const std::string name = caller_chain(static_cast<CallerKind>(kind));
    chain(name);
    for (const Protocol protocol : {Protocol::tcp, Protocol::udp}) {
      rule(name, [&] {
        match_protocol(protocol);
        load_source(nft::kReg);
        load_destination(after_address());
        meta_load(NFT_META_L4PROTO, after_addresses);
        payload(NFT_PAYLOAD_TRANSPORT_HEADER, kDestinationPortOffset, 2, after_addresses + 1);
        expression("dynset", [&] {
          out_.text(NFTA_DYNSET_SET_NAME, kCallerSets[kind]);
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
  chain(kRecordChain);
  rule(kRecordChain, [this] {
    match_unidentified();
    jump(NFT_GOTO, caller_chain(CallerKind::unidentified));
  });
  rule(kRecordChain, [this] {
    match_ttl(NFT_CMP_GTE, kMinProbeTtl);
    match_source_in(kNodes);
    jump(NFT_GOTO, caller_chain(CallerKind::probe));
  });
  rule(kRecordChain, [this] { jump(NFT_GOTO, caller_chain(CallerKind::client)); });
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

/// The node's processes may connect to its containers. So may containers on a local bridge, unless
/// they have an overlay address. Both are recorded, because they need a rule once either side
/// moves.
void Writer::add_own_node_chains(const NodeFile& node, const std::vector<Prefix>& ranges) {
  chain(kOwnNodeChain);
  for (const Prefix& subnet : own_subnets(node, ip_family_)) {
    rule(kOwnNodeChain, [&] {
      match_destination(subnet);
      match_new();
      match_ttl(NFT_CMP_LT, kMinProbeTtl);
      match_destination_in(kKnown);
      count(kLocalCounter);
      jump(NFT_JUMP, caller_chain(CallerKind::own_node));
    });
  }
  rule(kOwnNodeChain, [this] { end(NF_ACCEPT); });

  chain(kBridgeChain);
  return_for_sources(kBridgeChain, ranges);
  // Later hooks do not know the input interface of a packet that IPVS forwards.
  rule(kBridgeChain, [this] {
    load_source(nft::kReg);
    dynset(kBridged, NFT_DYNSET_OP_UPDATE);
  });
  rule(kBridgeChain, [this] { jump(NFT_GOTO, kOwnNodeChain); });
}

/// Applies the policy of a local container, or that of a remote container to an outside client.
void Writer::add_destination_chain(const NodeFile& node, const std::vector<Prefix>& ranges,
                                   const std::set<std::string>& allow_sets) {
  chain(kDestinationChain);
  rule(kDestinationChain, [this] {
    load_destination(nft::kReg);
    lookup(kContainers, NFT_REG_VERDICT);
  });
  for (const Prefix& subnet : docker_subnets(node, ip_family_)) {
    if (!node.policy_default_deny) break;
    rule(kDestinationChain, [&] {  // a Docker container that Mesos has not reported
      match_destination(subnet);
      jump(NFT_GOTO, kDenyChain);
    });
  }
  for (const Prefix& subnet : held_docker_subnets(node, ip_family_)) {
    add_set(kAdmitted);
    rule(kDestinationChain, [&] {
      match_destination(subnet);
      load_destination(nft::kReg);
      must_not_be_in(kAdmitted);
      jump(NFT_GOTO, kDenyChain);
    });
  }
  return_for_sources(kDestinationChain, ranges);
  accept_if(kDestinationChain, [this] {
    load_destination(nft::kReg);
    must_not_be_in(kRemoteProtected);
  });
  rule(kDestinationChain, [this] {
    match_unidentified();
    jump(NFT_GOTO, kDenyChain);
  });
  for (const std::string& name : allow_sets) {
    add_set(name);
    for (const AllowEntry& entry : entries_of_allow_set(name)) {
      if (!entry.is_group()) allow(kDestinationChain, entry, name);
    }
  }
  rule(kDestinationChain, [this] {
    match_destination_in(kRemoteAudited);
    jump(NFT_GOTO, kAuditChain);
  });
  rule(kDestinationChain, [this] { jump(NFT_GOTO, kDenyChain); });
}

/// An outside client that this node cannot check reaches a remote container with the node's
/// address.
void Writer::add_marking_chain(const NodeFile& node, const std::vector<Prefix>& ranges) {
  chain(kMarkChain);
  return_for_sources(kMarkChain, ranges);
  for (const Prefix& subnet : own_subnets(node, ip_family_)) {
    rule(kMarkChain, [&] {
      match_destination(subnet);
      end(NFT_RETURN);
    });
  }
  for (const Prefix& range : ranges) {
    rule(kMarkChain, [&] {
      match_destination(range);
      load_destination(nft::kReg);
      must_not_be_in(kRemoteProtected);
      mark_unidentified();
    });
  }
}

/// Policy knows containers by their overlay addresses. On Docker's bridges, broadcast, multicast
/// and link-local addresses also reach a neighbor, so this chain drops them.
void Writer::add_docker_chain(const NodeFile& node, const std::vector<Prefix>& ranges) {
  chain(kDockerChain);
  if (!v4_) {
    accept_if(kDockerChain, [this] {  // neighbor discovery (RFC 4861)
      constexpr std::uint8_t kIcmp6 = IPPROTO_ICMPV6;
      constexpr std::uint8_t kSolicitation = 135;
      constexpr std::uint8_t kAdvertisement = 136;
      meta_load(NFT_META_L4PROTO, nft::kReg);
      compare(NFT_CMP_EQ, {&kIcmp6, 1});
      payload(NFT_PAYLOAD_TRANSPORT_HEADER, 0, 1, nft::kReg);
      compare(NFT_CMP_GTE, {&kSolicitation, 1});
      compare(NFT_CMP_LTE, {&kAdvertisement, 1});
    });
  }
  if (node.policy_mode != PolicyMode::enforce) return;
  rule(kDockerChain, [this] {
    if (v4_) match_fib(NFT_FIB_RESULT_ADDRTYPE, NFTA_FIB_F_DADDR, RTN_BROADCAST);
    if (!v4_) match_destination(*Prefix::parse("fe80::/10"));
    end(NF_DROP);
  });
  rule(kDockerChain, [this] {
    match_destination(*Prefix::parse(v4_ ? "224.0.0.0/4" : "ff00::/8"));
    end(NF_DROP);
  });
  return_for_sources(kDockerChain, ranges);
  rule(kDockerChain, [this] { end(NF_DROP); });
}

/// Writes the rules that apply to forwarded packets for all containers.
void Writer::add_check_chain(const NodeFile& node, const std::vector<Prefix>& ranges) {
  constexpr std::uint16_t kLastPort = 65535;
  add_docker_chain(node, ranges);
  chain(kCheckChain);
  for (const Prefix& subnet : docker_subnets(node, ip_family_)) {
    rule(kCheckChain, [&] {
      match_name(NFT_META_IIFNAME, docker_bridge_name(network_of(node, subnet.address)->name));
      jump(NFT_JUMP, kDockerChain);
    });
  }
  accept_if(kCheckChain, [this] { match_conntrack(NFT_CT_STATE, NF_CT_STATE_BIT(IP_CT_RELATED)); });
  accept_if(kCheckChain, [this] { match_reply(); });
  rule(kCheckChain, [&] {
    match_local_bridge(node);
    jump(NFT_JUMP, kBridgeChain);
  });
  rule(kCheckChain, [this] {  // it will be masqueraded
    match_destination_in(kNodes);
    load_source(nft::kReg);
    must_not_be_in(kNodes);
    mark_unidentified();
  });
  rule(kCheckChain, [this] {
    match_unidentified();
    jump(NFT_GOTO, kDestinationChain);
  });
  accept_if(kCheckChain, [this] { match_source_in(kRelays); });
  accept_if(kCheckChain, [this] {
    match_protocol(Protocol::tcp);
    match_port(kSourcePortOffset, kFirstProbePort, kLastProbePort);
    match_ttl(NFT_CMP_GTE, kMinProbeTtl);
    match_source_in(kNodes);
  });
  // A server's segment after conntrack has lost the connection. It cannot open a new one.
  accept_if(kCheckChain, [this] {
    match_new();
    match_without_syn();
    match_port(kSourcePortOffset, 1, kFirstEphemeralPort - 1);
    match_port(kDestinationPortOffset, kFirstEphemeralPort, kLastPort);
    match_source_in(kKnown);
  });
  rule(kCheckChain, [this] { jump(NFT_JUMP, kMarkChain); });
  for (const Prefix& range : node.policy_always) allow(kCheckChain, {.name = {}, .range = range});
  rule(kCheckChain, [this] { jump(NFT_GOTO, kDestinationChain); });
}

void Writer::add_hooks(const NodeFile& node) {
  constexpr const char* kInputChain = "input";
  constexpr const char* kOutputChain = "output";  // IPVS sends forwarded packets through this hook
  constexpr const char* kSourceChain = "by_source";
  chain(kSourceChain);
  rule(kSourceChain, [this] {
    match_source_type(NFT_CMP_EQ);
    jump(NFT_GOTO, kOwnNodeChain);
  });
  rule(kSourceChain, [this] {
    match_source_in(kBridged);
    jump(NFT_GOTO, kOwnNodeChain);
  });
  rule(kSourceChain, [this] { jump(NFT_GOTO, kCheckChain); });

  hook(kInputChain, NF_INET_LOCAL_IN, "filter", kPolicyPriority);
  hook(kForwardChain, NF_INET_FORWARD, "filter", kPolicyPriority);
  hook(kOutputChain, NF_INET_LOCAL_OUT, "filter", kPolicyPriority);
  // A SYN or a UDP request is always checked, because its conntrack entry may date from a previous
  // container with the same address.
  for (const char* name : {kInputChain, kForwardChain, kOutputChain}) {
    accept_established(name);
  }
  rule(kInputChain, [&] {
    match_local_bridge(node);
    jump(NFT_JUMP, kBridgeChain);
  });
  reset_revoked(kForwardChain);
  rule(kForwardChain, [this] {  // makes the daemon check the direction of the connection
    match_new();
    match_without_syn();
    count(kPickedUpCounter);
  });
  rule(kForwardChain, [this] { jump(NFT_GOTO, kCheckChain); });
  if (!v4_) {  // neighbor discovery
    accept_if(kOutputChain, [this] { match_source(*Prefix::parse("fe80::/10")); });
  }
  rule(kOutputChain, [this] {
    match_name_prefix(NFT_META_OIFNAME, kInterfacePrefix);
    jump(NFT_GOTO, kSourceChain);
  });
  // These two spare most of the node's own packets a route lookup.
  accept_if(kOutputChain, [this] { match_name(NFT_META_OIFNAME, "lo"); });
  accept_if(kOutputChain, [this] { match_source_in(kNodes); });
  rule(kOutputChain, [this] { jump(NFT_GOTO, kSourceChain); });
}

void Writer::add_nat_hooks(const NodeFile& node, const std::vector<Prefix>& ranges) {
  // A container keeps its address if it reaches a remote host port through the overlay.
  constexpr const char* kHostPortChain = "host_ports";
  hook(kHostPortChain, NF_INET_PRE_ROUTING, "nat", kHostPortPriority);
  for (const Prefix& subnet : own_subnets(node, ip_family_)) {
    for (const Protocol protocol : {Protocol::tcp, Protocol::udp}) {
      rule(kHostPortChain, [&] {
        match_source(subnet);
        load_service(protocol);
        lookup(remote_port_map(protocol), nft::kReg);
        dnat(nft::kReg);
      });
    }
  }
  // An outside client that has passed the check gets an address that other nodes trust.
  constexpr const char* kRelayChain = "relay";
  hook(kRelayChain, NF_INET_POST_ROUTING, "nat", kRelayPriority);
  return_for_sources(kRelayChain, ranges);
  accept_if(kRelayChain, [this] { match_source_in(kBridged); });
  for (const Prefix& subnet : own_subnets(node, ip_family_)) {
    const NodeNetwork& network = *network_of(node, subnet.address);
    rule(kRelayChain, [&] {
      match_destination(v4_ ? network.cluster : *network.cluster6);
      match_destination_in(kRemoteProtected);
      match_source_type(NFT_CMP_NEQ);
      expression("immediate", [&] {
        out_.u32_be(NFTA_IMMEDIATE_DREG, nft::kReg);
        data(NFTA_IMMEDIATE_DATA, relay_address(subnet).octets());
      });
      snat(nft::kReg);
    });
  }
}

void Writer::add_chain(const Policy& policy) {
  for (const std::string& name : group_sets(policy)) add_set(name);
  for (const Prefix& range : ranges_of(policy)) add_set(range_set(range));
  const std::string name = chain_name(policy);
  const char* const verdict_chain = policy.audit ? kAuditChain : kDenyChain;
  chain(name);
  nft::write_flush(out_, socket_, kPolicyTable, ip_family_, name);
  const std::vector<AllowEntry> entries = entries_with_own_group(policy);
  for (const AllowEntry& entry : entries) {
    if (allows_everyone(entry, ip_family_)) allow(name, entry);
  }
  rule(name, [&] {
    match_unidentified();
    jump(NFT_GOTO, verdict_chain);
  });
  for (const AllowEntry& entry : entries) {
    if (!allows_everyone(entry, ip_family_)) allow(name, entry);
  }
  rule(name, [&] { jump(NFT_GOTO, verdict_chain); });
}

/// Writes the rules that accept the entry's callers. `destinations` names a set of remote
/// containers; their callers are outside clients, for which a range needs no range_set().
void Writer::allow(std::string_view chain, const AllowEntry& entry, std::string_view destinations) {
  const auto add_rule = [&](const auto& match_caller) {
    accept_if(chain, [&] {
      match_caller();
      if (!destinations.empty()) match_destination_in(destinations);
      match_entry_port(entry);
    });
  };
  if (has_range_in(entry, ip_family_)) {
    add_rule([&] {
      if (entry.range->length > 0) match_source(*entry.range);
    });
  }
  if (entry.range && !destinations.empty()) return;
  add_rule([&] {
    if (entry.range) match_source_in(range_set(*entry.range));
    if (entry.name == kAllowNodes) match_source_in(kNodes);
    if (entry.name == kAllowEdge) match_source_in(kEdges);
    if (entry.is_group()) match_source_in(group_set(entry.name));
  });
}

void Writer::add_elements(std::string_view set, const std::vector<IpAddress>& addresses) {
  change_elements(NFT_MSG_NEWSETELEM, set, addresses);
}

void Writer::delete_elements(std::string_view set, const std::vector<IpAddress>& addresses) {
  change_elements(NFT_MSG_DELSETELEM, set, addresses);
}

void Writer::change_remote_elements(const RemoteElements& elements, bool removal) {
  std::map<std::string, std::vector<nft::Element>> by_set;
  for (const auto& [element, value] : elements) {
    const bool has_value = !value.empty() && !removal;
    by_set[element.first].push_back(
        {nft::Fields{}.raw(element.second),
         has_value ? std::optional{nft::Fields{}.raw(value)} : std::nullopt});
  }
  for (const auto& [name, list] : by_set) {
    nft::write_elements(out_, socket_, {kPolicyTable, ip_family_, name}, removal, list);
  }
}

void Writer::flush_set(std::string_view name) {
  nft::begin(out_, NFT_MSG_DELSETELEM, 0, socket_.next_sequence(), family_);
  out_.text(NFTA_SET_ELEM_LIST_TABLE, name_);
  out_.text(NFTA_SET_ELEM_LIST_SET, name);
  out_.end();
}

void Writer::protect(const IpAddress& address, std::string_view chain) {
  change_elements(NFT_MSG_NEWSETELEM, kContainers, std::vector{address}, chain);
}

void Writer::revoke(const std::vector<Connection>& connections) {
  change_elements(NFT_MSG_NEWSETELEM, kRevoked, connections);
}

template <class Key>
void Writer::change_elements(std::uint16_t message, std::string_view set,
                             const std::vector<Key>& keys, std::string_view chain) {
  const std::uint16_t flags = message == NFT_MSG_NEWSETELEM ? NLM_F_CREATE : 0;
  for (std::size_t first = 0; first < keys.size(); first += kElementsPerMessage) {
    nft::begin(out_, message, flags, socket_.next_sequence(), family_);
    out_.text(NFTA_SET_ELEM_LIST_TABLE, name_);
    out_.text(NFTA_SET_ELEM_LIST_SET, set);
    out_.nest(NFTA_SET_ELEM_LIST_ELEMENTS, [&] {
      for (std::size_t i = first; i < std::min(keys.size(), first + kElementsPerMessage); ++i) {
        out_.nest(NFTA_LIST_ELEM, [&] {
          data(NFTA_SET_ELEM_KEY, key_bytes(keys[i]));
          if (!chain.empty()) out_.nest(NFTA_SET_ELEM_DATA, [&] { verdict(NFT_GOTO, chain); });
        });
      }
    });
    out_.end();
  }
}

}  // namespace muster::network::policy_schema
