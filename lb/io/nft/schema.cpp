#include "lb/io/nft/schema.hpp"

#include <array>
#include <netinet/in.h>
#include <string>
#include <utility>
#include <vector>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_conntrack_tuple_common.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink_cttimeout.h>

#include "lb/io/kernel/unanswered.hpp"
#include "lb/io/nft/notes.hpp"
#include "lb/io/nft/schema_parts.hpp"

namespace muster::lb::nft {
namespace {

// DNAT just ahead of everybody else's (-100), because a connection is translated only once, by
// whoever comes first; behind conntrack (-200). The guard right behind it, where what still goes
// to a Vip was not balanced: all DNAT happens at -100, and IPVS, which may have old services for
// Vips, takes what leaves the node at -98. Masquerading ahead of everybody else's (100).
constexpr std::int32_t kDnatPriority = -110;
constexpr std::int32_t kGuardPriority = -99;
constexpr std::int32_t kMasqueradePriority = 90;
/// After the input hook's NAT (100), which changes a client port that two flows would share.
constexpr std::int32_t kUdpRequestPriority = 105;

/// A client repeats its SYN after 1 s. By then the first attempt must be forgotten, so that the
/// repeated one is balanced anew.
constexpr std::uint32_t kSynSentSeconds = 1;

/// A flow that was reset is forgotten at once: a refused client repeats its SYN after 1 s, from
/// when it sent the first one, which is a moment before any timer that the refusal starts.
constexpr std::uint32_t kClosedSeconds = 0;
/// Clients' sockets whose first refusal was swallowed, and whose second was.
constexpr std::array<std::string_view, 2> kRetriedSets{"retried", "retried_twice"};
constexpr std::uint64_t kRetriedMilliseconds = 10'000;
constexpr std::uint32_t kMaxRetried = 65536;  // above it refusals are passed on

constexpr std::uint32_t kTranslated = IPS_DST_NAT;
constexpr std::uint32_t kTranslatedOrStood = IPS_DST_NAT | IPS_ASSURED;

/// Clients of Vips with affinity remembered at once, for each protocol; others are
/// balanced as if there were no affinity.
constexpr std::uint32_t kMaxClients = 65536;
/// Ten times the limit of VIPs, so the set does not fill. The kernel allocates entries on demand.
constexpr std::uint32_t kMaxUsedVips = 1U << 20;

/// One table being written.
class SchemaWriter : private FlowWriter {
 public:
  SchemaWriter(netlink::Writer& out, netlink::Socket& socket, const SchemaOptions& options)
      : FlowWriter{out, socket, options} {}

  void write() {
    table(schema_comment(options_));
    if (options_.syn_failover) timeouts();
    sets();
    counting_refusal_chain("refuse");
    service_chain();
    dnat_hook("prerouting", NF_INET_PRE_ROUTING);
    dnat_hook("output", NF_INET_LOCAL_OUT);
    if (options_.syn_failover) reject_local_udp("output");  // without timeouts it would pin flows
    masquerade_chains();
    if (!options_.is_masquerade_hook_optional) masquerade_hook();
    udp_response_chains({[this] { match_balanced_udp(); }, [this] { match_draining_udp(); }});
    guard_chains();
    if (options_.syn_failover) retry_chain();
    if (options_.minimal_events) first_response_chain();
    filter_hook("guard_prerouting", NF_INET_PRE_ROUTING);
    filter_hook("guard_output", NF_INET_LOCAL_OUT);
  }

  void write(const OptionalRules& rules) {
    if (rules.udp) udp_response_hooks(kUdpRequestPriority);
    if (rules.outside) outside_rules();
    if (rules.masquerade && options_.is_masquerade_hook_optional) masquerade_hook();
  }

 private:
  void timeouts() {
    std::vector<FlowTimeout> tcp = extended_timeouts(Protocol::tcp);
    tcp.push_back({CTA_TIMEOUT_TCP_SYN_SENT, kSynSentSeconds});
    tcp.push_back({CTA_TIMEOUT_TCP_CLOSE, kClosedSeconds});
    timeout_policy(timeouts_name(Protocol::tcp), Protocol::tcp, tcp);
    timeout_policy(timeouts_name(Protocol::udp), Protocol::udp, extended_timeouts(Protocol::udp));
  }

  void sets() {
    const auto [service, service_size] =
        std::pair{service_shape().key_type, service_shape().key_size};
    const auto host_order_key = Notes{}.number(0, 1).bytes();
    const auto host_order_data = Notes{}.number(0, 0).number(1, 1).bytes();
    for (const Protocol protocol : kProtocols) {
      set(set_name(Set::vips, protocol), {.key_type = service,
                                          .key_size = service_size,
                                          .data_type = kTypeClassid,
                                          .data_size = 4,
                                          .notes = host_order_data});
      set(classes_name(protocol), {.key_type = kTypeClassid,
                                   .key_size = 4,
                                   .data_type = kTypeVerdict,
                                   .data_size = 0,
                                   .notes = host_order_key});
      set(set_name(Set::slots, protocol), {.key_type = concat(service, kTypeInteger),
                                           .key_size = service_size + 4,
                                           .data_type = service,
                                           .data_size = service_size,
                                           .counted = true,
                                           .notes = slots_notes(options_.family, protocol)});
      set(set_name(Set::refused, protocol), service_shape());
      dynamic_set(set_name(Set::used, protocol), service_shape(), kUsedTimeout.count(),
                  kMaxUsedVips);
      if (!v4_) continue;
      dynamic_set(affinity_name(protocol),
                  {.key_type = concat(concat(address_type(), address_type()), kTypeService),
                   .key_size = 2 * address_size() + 4,
                   .data_type = service,
                   .data_size = service_size},
                  0, kMaxClients);
      set(affine_name(protocol), {.key_type = kTypeClassid,
                                  .key_size = 4,
                                  .data_type = kTypeVerdict,
                                  .data_size = 0,
                                  .notes = host_order_key});
    }
    if (options_.syn_failover) {
      for (const std::string_view name : kRetriedSets) {
        dynamic_set(name, service_shape(), kRetriedMilliseconds, kMaxRetried);
      }
    }
    set(kOutsidePortsSet, {.key_type = kTypeService, .key_size = 2});
    set(kHairpinSet,
        {.key_type = concat(address_type(), address_type()), .key_size = 2 * address_size()});
    set(kBridgesSet, {.key_type = concat(kTypeIfindex, kTypeIfindex), .key_size = 8});
  }

  /// The packet's priority carries the class from one map to the next: nft has no words for one
  /// look-up feeding another, and could not read its own listing back. It is put to 0 again; a
  /// flow's first packet thereby loses what SO_PRIORITY gave it.
  void dispatch(Protocol protocol) {
    load_service(protocol);
    lookup(set_name(Set::vips, protocol), kReg);
    set_priority();
    meta_load(NFT_META_PRIORITY, kReg);
    lookup(classes_name(protocol), NFT_REG_VERDICT);
  }

  void service_chain() {
    chain("services");
    for (const Protocol protocol : kProtocols) {
      rule("services", [&] { dispatch(protocol); });
    }
    for (const Protocol protocol : kProtocols) {  // as in class_rules(): a second look
      rule("services", [&] { dispatch(protocol); });
    }
  }

  void dnat_hook(std::string_view name, std::uint32_t number) {
    hook(name, number, "nat", kDnatPriority);
    if (!options_.range) return;
    rule(name, [this] {
      match_range(*options_.range);
      jump(NFT_JUMP, "services");
    });
  }

  /// Treats packets to the ports of VIPs outside the range like those to the range. The kernel
  /// stores a set of ports as a bitmap, so other packets cost no hash lookup.
  void outside_rules() {
    const auto match_port = [this] {
      payload(NFT_PAYLOAD_TRANSPORT_HEADER, 2, 2, kReg);
      must_be_in(kOutsidePortsSet);
    };
    for (const std::string name : {"prerouting", "output"}) {
      rule(name, [&] {
        match_port();
        jump(NFT_JUMP, "services");
      });
      rule("guard_" + name, [&] {
        match_port();
        guard_new();
      });
    }
    if (options_.syn_failover) reject_local_udp_outside_range("output");
  }

  void guard_new() {
    match_new();
    jump(NFT_GOTO, "guard");
  }

  /// Only the packets of containers need masquerading. They have an input interface, unless
  /// br_netfilter passes them from one port of a bridge to another.
  void masquerade_chains() {
    chain("from_container");
    rule("from_container", [this] {
      load_source(kReg);
      load_destination(after_address());
      must_be_in(kHairpinSet);
      masquerade();
    });
    rule("from_container", [this] {
      meta_load(NFT_META_IIF, kReg);
      meta_load(NFT_META_OIF, kReg + 1);
      must_be_in(kBridgesSet);
      masquerade();
    });
    chain("translated");
    const auto check_if = [this](std::uint32_t key, std::uint32_t operation, netlink::Bytes value) {
      rule("translated", [&] {
        meta_load(key, kReg);
        compare(operation, value);
        jump(NFT_GOTO, "from_container");
      });
    };
    constexpr std::array<std::uint8_t, 16> kBridgeKind{'b', 'r', 'i', 'd', 'g', 'e'};
    check_if(NFT_META_IIF, NFT_CMP_NEQ, octets_of(std::uint32_t{0}));
    check_if(NFT_META_OIFKIND, NFT_CMP_EQ, kBridgeKind);
  }

  void masquerade_hook() {
    hook(kMasqueradeHook, NF_INET_POST_ROUTING, "nat", kMasqueradePriority);
    rule(kMasqueradeHook, [this] {
      match_conntrack(NFT_CT_STATUS, IPS_DST_NAT);
      jump(NFT_GOTO, "translated");
    });
  }

  /// Whatever is new and still bound for a Vip was not balanced. It is refused before it is routed
  /// (IPv6 answers for a route through `lo` with "no route", and a client waits for more) and
  /// before conntrack confirms it: no entry is left that would keep a udp flow from the Vip's first
  /// backend.
  ///
  /// A Vip with backends is no reason to refuse: a packet that is on its way while one ruleset
  /// takes the place of another can pass the rules of both unseen. It is dropped, and the client's
  /// next one is balanced.
  void guard_chains() {
    chain("guard");
    for (const Protocol protocol : kProtocols) {
      rule("guard", [&] {
        match_untranslated();
        load_service(protocol);
        lookup(set_name(Set::vips, protocol), kReg);
        set_priority();  // or nft's listing would not show the look-up
        end(NF_DROP);
      });
    }
    if (options_.range) {
      rule("guard", [this] {
        match_range(*options_.range);
        jump(NFT_GOTO, "refuse");
      });
    }
    for (const Protocol protocol : kProtocols) {
      rule("guard", [&] {
        load_service(protocol);
        must_be_in(set_name(Set::refused, protocol));
        jump(NFT_GOTO, "refuse");
      });
    }
  }

  /// Every packet of the host passes a filter hook. Its rules therefore begin with a test that the
  /// kernel evaluates inline: a header field of up to four bytes, a four-byte mask, a comparison.
  /// The output hook also sees the resets that this node's kernel sends to a container or to a
  /// local client.
  void filter_hook(std::string_view name, std::uint32_t number) {
    hook(name, number, "filter", kGuardPriority);
    if (options_.range) {
      rule(name, [this] {
        match_range(*options_.range);
        guard_new();
      });
    }
    if (!options_.syn_failover) return;
    rule(name, [this] {
      options_.minimal_events ? match_syn_or_reset() : match_reset();
      match_answer_to_first();
      jump(NFT_GOTO, options_.minimal_events ? kFirstResponseChain : "retry");
    });
    rule(name, [this] {
      match_unreachable();
      match_answer_to_first();
      jump(NFT_GOTO, "retry");
    });
  }

  /// Outlier detection needs only unanswered flows, so a SYN-ACK cancels the flow's event. Flows
  /// that other programs have translated keep their events.
  void first_response_chain() {
    chain(kFirstResponseChain);
    rule(kFirstResponseChain, [this] {
      match_reset();
      jump(NFT_GOTO, "retry");
    });
    rule(kFirstResponseChain, [this] {
      load_original_service(Protocol::tcp);
      must_be_in(set_name(Set::used, Protocol::tcp));
      set_event_mask(0);
    });
  }

  /// Not by another program either: what that one sends to a Vip comes to nothing, and hears so.
  void match_untranslated() {
    conntrack(NFT_CT_STATUS);
    mask(octets_of(kTranslated));
    compare(NFT_CMP_EQ, octets_of(std::uint32_t{0}));
  }

  /// A reset that answers a SYN, or the news that its backend's machine is not there: the first two
  /// that a client gets are swallowed, where its Vip has another slot to try. The client repeats
  /// its SYN and is balanced anew, by then without the backend that refused it (ProbeSchedule). So
  /// one that has just died costs those who met it a second and not the connection.
  void retry_chain() {
    chain("retry");
    rule("retry", [this] {  // no SYN was refused, and the client must learn of the reset
      conntrack(NFT_CT_MARK);
      compare(NFT_CMP_EQ, octets_of(kMidStreamMark));
      end(NF_ACCEPT);
    });
    if (v4_) {
      rule("retry", [this] {  // ends the client's affinity with the refusing backend
        match_flow(Protocol::tcp);
        original(NFT_CT_SRC_IP, kReg);
        original(NFT_CT_DST_IP, after_address());
        original(NFT_CT_PROTO_DST, after_client() - 1);
        load_reply_source(after_client());
        dynset(affinity_name(Protocol::tcp), NFT_DYNSET_OP_DELETE, after_client());
      });
    }
    for (const std::string_view set : kRetriedSets) {
      rule("retry", [&] {
        match_flow(Protocol::tcp);
        match_other_slots();
        swallow_once(set);
      });
    }
    rule("retry", [this] {
      load_zero();
      set_priority();
    });
  }

  /// ct protocol tcp: of an ICMP error the flow that it is about. nft needs to know the protocol to
  /// read its own listing of ports.
  void match_flow(Protocol protocol) {
    conntrack(NFT_CT_PROTOCOL);
    const std::uint8_t number = number_of(protocol);
    compare(NFT_CMP_EQ, {&number, 1});
  }

  /// tcp flags & (syn | rst) == rst
  void match_reset() { match_syn_and_reset_flags(NFT_CMP_EQ, {0, 0x04, 0, 0}); }
  /// tcp flags & (syn | rst) != 0
  void match_syn_or_reset() { match_syn_and_reset_flags(NFT_CMP_NEQ, {}); }

  void match_syn_and_reset_flags(std::uint32_t operation, const std::array<std::uint8_t, 4>& word) {
    constexpr std::uint32_t kFlagsWordOffset = 12;
    constexpr std::array<std::uint8_t, 4> kSynAndReset{0, 0x06, 0, 0};
    payload(NFT_PAYLOAD_TRANSPORT_HEADER, kFlagsWordOffset, 4, kReg);
    mask(kSynAndReset);
    compare(operation, word);
    match_protocol(Protocol::tcp);
  }

  /// "Host unreachable", or "address unreachable". Our own kernel says so, after 3 s, of an address
  /// that nobody answers for; until then it does not repeat a SYN.
  void match_unreachable() {
    constexpr std::uint8_t kIcmp = IPPROTO_ICMP;
    constexpr std::uint8_t kIcmp6 = IPPROTO_ICMPV6;
    constexpr std::array<std::uint8_t, 2> kHost{3, 1};
    constexpr std::array<std::uint8_t, 2> kAddress{1, 3};
    constexpr std::uint32_t kProtocolOffset = 9;
    if (v4_) {
      payload(NFT_PAYLOAD_NETWORK_HEADER, kProtocolOffset, 1, kReg);
    } else {
      meta_load(NFT_META_L4PROTO, kReg);
    }
    compare(NFT_CMP_EQ, {v4_ ? &kIcmp : &kIcmp6, 1});
    payload(NFT_PAYLOAD_TRANSPORT_HEADER, 0, 2, kReg);
    compare(NFT_CMP_EQ, v4_ ? kHost : kAddress);
  }

  /// In answer to a flow that was translated and never stood.
  void match_answer_to_first() {
    conntrack(NFT_CT_STATUS);
    mask(octets_of(kTranslatedOrStood));
    compare(NFT_CMP_EQ, octets_of(kTranslated));
    conntrack(NFT_CT_DIRECTION);
    constexpr std::uint8_t kReply = IP_CT_DIR_REPLY;
    compare(NFT_CMP_EQ, {&kReply, 1});
  }

  /// Its Vip is one of ours and has more than one slot. Goes by the packet's priority, as
  /// dispatch() does and for the same reason.
  void match_other_slots() {
    original(v4_ ? NFT_CT_DST_IP : NFT_CT_DST_IP6, kReg);
    original(NFT_CT_PROTO_DST, after_address());
    lookup(set_name(Set::vips, Protocol::tcp), kReg);
    set_priority();
    constexpr std::uint32_t kSize = 0xFFFF;
    constexpr std::uint32_t kSingle = 1;
    meta_load(NFT_META_PRIORITY, kReg);
    mask(octets_of(kSize));
    compare(NFT_CMP_NEQ, octets_of(kSingle));
  }

  void swallow_once(std::string_view set) {
    original(v4_ ? NFT_CT_SRC_IP : NFT_CT_SRC_IP6, kReg);
    original(NFT_CT_PROTO_SRC, after_address());
    must_not_be_in(set);
    dynset(set, NFT_DYNSET_OP_ADD);
    end(NF_DROP);
  }
};

}  // namespace

std::string schema_comment(const SchemaOptions& options) {
  std::string comment = "muster schema " + std::to_string(kSchemaVersion);
  if (options.range) comment += " range " + options.range->to_string();
  if (!options.syn_failover) comment += " without syn failover";
  if (options.syn_failover && !options.events) comment += " without events";
  return comment;
}

void write_schema(netlink::Writer& out, netlink::Socket& socket, const SchemaOptions& options) {
  SchemaWriter{out, socket, options}.write();
}

void write_optional_rules(netlink::Writer& out, netlink::Socket& socket,
                          const SchemaOptions& options, const OptionalRules& rules) {
  SchemaWriter{out, socket, options}.write(rules);
}

}  // namespace muster::lb::nft
