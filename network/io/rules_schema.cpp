#include "network/io/rules_schema.hpp"

#include <algorithm>
#include <array>
#include <netinet/in.h>  // conflicts with the kernel headers if it follows them
#include <optional>
#include <set>
#include <string_view>
#include <utility>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/rtnetlink.h>

#include "base/container_network.hpp"
#include "base/io/nft/match_writer.hpp"
#include "base/io/nft/notes.hpp"
#include "base/io/nft/table_names.hpp"
#include "base/sha1.hpp"
#include "network/core/addresses.hpp"
#include "network/core/policy.hpp"

namespace muster::network {
namespace {

/// Increment this if existing tables must be replaced. Changed rules are updated in place.
constexpr int kSchema = 3;

constexpr std::int32_t kSpoofPriority = -300;  // before conntrack (-200)
constexpr std::int32_t kForwardPriority = -150;
constexpr std::int32_t kDnatPriority = -100;  // after VIPs (-110), same as Docker
/// Before Docker (100), whose masquerading would choose the uplink's address.
constexpr std::int32_t kDirectSourcePriority = 95;
constexpr std::int32_t kMasqueradePriority = 100;
constexpr std::int32_t kUnmarkPriority = 400;  // after all rules that may use the mark

constexpr std::string_view kTunnelName = "muster0";
constexpr std::array<std::string_view, 2> kPorts{"tcp_ports", "udp_ports"};
constexpr std::array<std::string_view, 2> kAddressPorts{"tcp_address_ports", "udp_address_ports"};
constexpr std::string_view kHairpinSet = "itself";

/// Returns the user data of the hairpin set, which makes a copy from a saved ruleset recognizable.
/// Such a copy has the host ports of the containers that ran when it was saved, and is replaced.
std::vector<std::uint8_t> origin_marker() {
  return nft::Notes{}.number(nft::kPrivateNote, 1).bytes();
}

/// A network's ranges in one address family.
struct Ranges {
  Prefix cluster;
  std::vector<Prefix> allow_from;
  std::vector<Prefix> no_masquerade;
};

/// Returns the ranges of the networks that use `family`, sorted by address.
std::vector<Ranges> ranges_of(const NodeFile& node, Family family) {
  const auto in_family = [family](std::vector<Prefix> ranges) {
    std::erase_if(ranges, [family](const Prefix& one) { return one.address.family() != family; });
    return ranges;
  };
  std::vector<Ranges> out;
  for (const NodeNetwork& network : node.networks) {
    const auto cluster = family == Family::v4 ? std::optional{network.cluster} : network.cluster6;
    if (!cluster) continue;
    out.push_back({*cluster, in_family(network.allow_from), in_family(network.no_masquerade)});
  }
  std::ranges::sort(out, {}, &Ranges::cluster);
  return out;
}

/// A network in which this node has a subnet.
struct LocalNetwork {
  Prefix cluster;
  IpAddress node;  // the node's address in the network
};
std::vector<LocalNetwork> local_networks(const NodeFile& node, Family family) {
  std::vector<LocalNetwork> out;
  for (const NodeNetwork& network : node.networks) {
    if (family == Family::v4 && !network.subnets.empty()) {
      out.push_back({network.cluster, node_address(network.subnets.front())});
    }
    if (family == Family::v6 && network.cluster6 && network.subnet6) {
      out.push_back({*network.cluster6, node_address(*network.subnet6)});
    }
  }
  return out;
}

class NetworkTable : private nft::MatchWriter {
 public:
  NetworkTable(netlink::Writer& out, netlink::Socket& socket, const NodeFile& node, Family family)
      : MatchWriter{out, socket, nft::kContainerTable, family},
        node_{node},
        networks_{ranges_of(node, family)} {}

  void write() {
    table(table_comment(node_));
    sets();
    sources();
    ports();
    egress();
    postrouting();
    clamp();
    forward();
    unmark();
  }

 private:
  void sets() {
    const nft::SetShape service = service_shape();
    for (const std::string_view name : kPorts) {
      set(name, {.key_type = nft::kTypeService,
                 .key_size = 2,
                 .data_type = service.key_type,
                 .data_size = service.key_size});
    }
    for (const std::string_view name : kAddressPorts) {
      set(name, {.key_type = service.key_type,
                 .key_size = service.key_size,
                 .data_type = service.key_type,
                 .data_size = service.key_size});
    }
    set(kHairpinSet, {.key_type = nft::concat(address_type(), address_type()),
                      .key_size = 2 * address_size(),
                      .notes = origin_marker()});
  }

  /// meta mark set 0
  void clear_mark() {
    load_zero();
    expression("meta", [this] {
      out_.u32_be(NFTA_META_KEY, NFT_META_MARK);
      out_.u32_be(NFTA_META_SREG, nft::kReg);
    });
  }

  /// Drops packets that fail a reverse path check. Also drops packets to 127.0.0.0/8, which
  /// `route_localnet` would admit; responses are not affected, because they are translated later.
  void sources() {
    chain("from_container");
    if (v4_) {
      rule("from_container", [this] {
        match_range(*Prefix::parse("127.0.0.0/8"));
        end(NF_DROP);
      });
    }
    rule("from_container", [this] {
      match_forged_source();
      end(NF_DROP);
    });
    hook("sources", NF_INET_PRE_ROUTING, "filter", kSpoofPriority);
    if (v4_) accept_common_sources();
    // The sender controls the mark of a tunneled packet, so no rule may trust it.
    rule("sources", [this] {
      match_name(NFT_META_IIFNAME, kTunnelName);
      clear_mark();
      end(NF_ACCEPT);
    });
    rule("sources", [this] {
      match_name_prefix(NFT_META_IIFNAME, kInterfacePrefix);
      jump(NFT_GOTO, "from_container");
    });
    if (has_direct_routes()) direct_sources();
    // Docker containers and other hosts must not impersonate containers either. With
    // `no_masquerade`, other nodes' containers may legitimately arrive on an uplink.
    for (const Ranges& network : networks_) {
      rule("sources", [&] {
        match_source(network.cluster);
        if (!network.no_masquerade.empty()) match_local_bridge();
        match_forged_source();
        end(NF_DROP);
      });
    }
  }

  /// Accepts early what the later rules of `sources` would accept after several comparisons of
  /// interface names. The kernel compares IPv4 addresses inline, which is much faster.
  void accept_common_sources() {
    constexpr std::uint32_t kDestinationOffset = 16;
    constexpr std::uint8_t kLoopbackNetwork = 127;
    for (const Prefix& subnet : own_subnets(node_, Family::v4)) {
      rule("sources", [&] {
        match_source(subnet);
        payload(NFT_PAYLOAD_NETWORK_HEADER, kDestinationOffset, 1, nft::kReg);
        compare(NFT_CMP_NEQ, {&kLoopbackNetwork, 1});
        match_fib(NFT_FIB_RESULT_OIF, NFTA_FIB_F_SADDR | NFTA_FIB_F_IIF, 0, NFT_CMP_NEQ);
        end(NF_ACCEPT);
      });
      for (const Ranges& network : networks_) {
        if (!has_direct_routes() || !network.cluster.contains(subnet.address)) continue;
        rule("sources", [&] {
          match_range(subnet);
          match_direct(network);
          end(NF_ACCEPT);
        });
      }
    }
  }

  bool has_direct_routes() const { return !node_.direct_interface.empty(); }

  /// The route back to a container may use the tunnel while its packets arrive directly, so a
  /// reverse path check cannot decide. Such packets may only go to this node's subnets, which keeps
  /// the node from relaying them. DirectGuard checks their sender.
  void direct_sources() {
    chain("direct");
    for (const Prefix& subnet : own_subnets(node_, v4_ ? Family::v4 : Family::v6)) {
      rule("direct", [&] {
        match_range(subnet);
        end(NF_ACCEPT);
      });
    }
    for (const Ranges& network : networks_) {
      rule("direct", [&] {
        match_range(network.cluster);
        end(NF_DROP);
      });
    }
    for (const Ranges& network : networks_) {
      if (network.no_masquerade.empty()) {
        rule("direct", [&] {
          match_source(network.cluster);
          end(NF_DROP);
        });
      }
      rule("sources", [&] {
        match_direct(network);
        jump(NFT_GOTO, "direct");
      });
    }
  }

  /// Matches packets that another node's container sent over a direct route.
  void match_direct(const Ranges& network) {
    match_source(network.cluster);
    match_name(NFT_META_IIFNAME, node_.direct_interface);
  }

  /// Matches packets from a bridge that has only local containers or virtual machines behind it.
  void match_local_bridge() {
    match_name(NFT_META_IIFKIND, "bridge");
    for (const std::string& uplink : node_.uplink_bridges) {
      match_name(NFT_META_IIFNAME, uplink, NFT_CMP_NEQ);
    }
  }

  /// Translates host ports to container addresses (DNAT).
  void ports() {
    chain("host_ports");
    for (const Protocol protocol : {Protocol::tcp, Protocol::udp}) {
      rule("host_ports", [&] {
        load_service(protocol);
        lookup(port_map_name(protocol, true), nft::kReg);
        dnat(nft::kReg);
      });
      rule("host_ports", [&] {
        match_protocol(protocol);
        payload(NFT_PAYLOAD_TRANSPORT_HEADER, 2, 2, nft::kReg);
        lookup(port_map_name(protocol, false), nft::kReg);
        dnat(nft::kReg);
      });
    }
    for (const auto& [name, number] :
         {std::pair{"prerouting", NF_INET_PRE_ROUTING}, std::pair{"output", NF_INET_LOCAL_OUT}}) {
      hook(name, number, "nat", kDnatPriority);
      rule(name, [this] {
        match_fib(NFT_FIB_RESULT_ADDRTYPE, NFTA_FIB_F_DADDR, RTN_LOCAL);
        jump(NFT_JUMP, "host_ports");
      });
    }
  }

  /// Masquerades containers' egress traffic, except to overlay networks and `no_masquerade`.
  void egress() {
    chain("leaving");
    for (const Ranges& network : networks_) {
      rule("leaving", [&] {
        match_range(network.cluster);
        end(NF_ACCEPT);
      });
      for (const Prefix& range : network.no_masquerade) {
        rule("leaving", [&] {
          match_source(network.cluster);
          match_destination(range);
          end(NF_ACCEPT);
        });
      }
    }
    rule("leaving", [this] { masquerade(); });
  }

  void postrouting() {
    hook("postrouting", NF_INET_POST_ROUTING, "nat", kMasqueradePriority);
    rule("postrouting", [this] {
      load_source(nft::kReg);
      load_destination(after_address());
      must_be_in(kHairpinSet);
      masquerade();
    });
    if (v4_) {
      rule("postrouting", [this] {
        match_name_prefix(NFT_META_OIFNAME, kInterfacePrefix);
        match_source(*Prefix::parse("127.0.0.0/8"));
        masquerade();
      });
    }
    for (const Ranges& network : networks_) {
      rule("postrouting", [&] {
        match_source(network.cluster);
        jump(NFT_GOTO, "leaving");
      });
    }
    use_overlay_source("postrouting", kTunnelName);
    if (!has_direct_routes()) return;
    hook("to_direct", NF_INET_POST_ROUTING, "nat", kDirectSourcePriority);
    for (const Ranges& network : networks_) {
      rule("to_direct", [&] {
        match_source(network.cluster);
        end(NF_ACCEPT);
      });
    }
    use_overlay_source("to_direct", node_.direct_interface);
  }

  /// A local client of a VIP would reach a remote container with the node's underlay address. The
  /// response would bypass the tunnel and be dropped by rp_filter or by a cloud's source address
  /// check, and a direct route accepts only overlay addresses.
  void use_overlay_source(std::string_view chain, std::string_view interface) {
    for (const LocalNetwork& local : local_networks(node_, v4_ ? Family::v4 : Family::v6)) {
      rule(chain, [&] {
        match_name(NFT_META_OIFNAME, interface);
        match_range(local.cluster);
        load(local.node);
        snat(nft::kReg);
      });
    }
  }

  void load(const IpAddress& address) {
    expression("immediate", [&] {
      out_.u32_be(NFTA_IMMEDIATE_DREG, nft::kReg);
      data(NFTA_IMMEDIATE_DATA, address.octets());
    });
  }

  /// tcp flags & (syn | rst) == syn tcp option maxseg size set rt mtu
  void clamp() {
    constexpr std::uint32_t kFlagsOffset = 13;
    constexpr std::uint8_t kSyn = 0x02;
    constexpr std::uint8_t kSynRst = 0x06;
    constexpr std::uint8_t kMaxSegment = 2;  // TCPOPT_MAXSEG, and the offset of its value
    chain("clamp");
    rule("clamp", [&] {
      match_protocol(Protocol::tcp);
      payload(NFT_PAYLOAD_TRANSPORT_HEADER, kFlagsOffset, 1, nft::kReg);
      mask({&kSynRst, 1});
      compare(NFT_CMP_EQ, {&kSyn, 1});
      expression("rt", [this] {
        out_.u32_be(NFTA_RT_DREG, nft::kReg);
        out_.u32_be(NFTA_RT_KEY, NFT_RT_TCPMSS);
      });
      expression("byteorder", [this] {
        out_.u32_be(NFTA_BYTEORDER_SREG, nft::kReg);
        out_.u32_be(NFTA_BYTEORDER_DREG, nft::kReg);
        out_.u32_be(NFTA_BYTEORDER_OP, NFT_BYTEORDER_HTON);
        out_.u32_be(NFTA_BYTEORDER_LEN, 2);
        out_.u32_be(NFTA_BYTEORDER_SIZE, 2);
      });
      expression("exthdr", [&] {
        out_.u32_be(NFTA_EXTHDR_SREG, nft::kReg);
        out_.u8(NFTA_EXTHDR_TYPE, kMaxSegment);
        out_.u32_be(NFTA_EXTHDR_OFFSET, kMaxSegment);
        out_.u32_be(NFTA_EXTHDR_LEN, 2);
        out_.u32_be(NFTA_EXTHDR_OP, NFT_EXTHDR_OP_TCPOPT);
      });
    });
  }

  /// Writes the chain for packets that are forwarded into a network.
  void inbound(const std::string& name, const Ranges& network) {
    chain(name);
    const auto accept_if = [&](auto match) {
      rule(name, [&] {
        match();
        end(NF_ACCEPT);
      });
    };
    accept_if([this] { match_name_prefix(NFT_META_IIFNAME, kInterfacePrefix); });
    accept_if([this] {
      match_conntrack(NFT_CT_STATE,
                      NF_CT_STATE_BIT(IP_CT_ESTABLISHED) | NF_CT_STATE_BIT(IP_CT_RELATED));
    });
    accept_if([this] { match_conntrack(NFT_CT_STATUS, IPS_DST_NAT); });
    accept_if([this] { match_local_bridge(); });
    if (has_direct_routes()) {
      for (const Ranges& source : networks_) accept_if([&] { match_direct(source); });
    }
    for (const Prefix& range : network.allow_from) accept_if([&] { match_source(range); });
    rule(name, [this] { end(NF_DROP); });
  }

  /// Lets most packets skip the remaining rules. A SYN must still reach the chain `clamp`.
  void accept_established(const Ranges& network) {
    constexpr std::uint32_t kFlagsWordOffset = 12;
    constexpr std::array<std::uint8_t, 4> kSyn{0, 0x02, 0, 0};
    rule("forward", [&] {
      match_range(network.cluster);
      payload(NFT_PAYLOAD_TRANSPORT_HEADER, kFlagsWordOffset, 4, nft::kReg);
      mask(kSyn);
      compare(NFT_CMP_EQ, nft::octets_of(std::uint32_t{0}));
      match_conntrack(NFT_CT_STATE, NF_CT_STATE_BIT(IP_CT_ESTABLISHED));
      end(NF_ACCEPT);
    });
  }

  /// Lets traffic between containers on direct routes skip the remaining rules.
  void forward_direct() {
    for (const Ranges& network : networks_) {
      rule("forward", [&] {
        match_name_prefix(NFT_META_IIFNAME, kInterfacePrefix);
        match_range(network.cluster);
        jump(NFT_GOTO, "clamp");
      });
      rule("forward", [&] {
        match_direct(network);
        match_name_prefix(NFT_META_OIFNAME, kInterfacePrefix);
        jump(NFT_GOTO, "clamp");
      });
    }
  }

  void forward() {
    const auto inbound_chain = [](std::size_t i) { return "to_network_" + std::to_string(i); };
    for (std::size_t i = 0; i < networks_.size(); ++i) inbound(inbound_chain(i), networks_[i]);
    hook("forward", NF_INET_FORWARD, "filter", kForwardPriority);
    for (const Ranges& network : networks_) accept_established(network);
    // Other traffic between containers evaluates no further rule.
    rule("forward", [this] {
      match_name_prefix(NFT_META_IIFNAME, kInterfacePrefix);
      match_name_prefix(NFT_META_OIFNAME, kInterfacePrefix);
      jump(NFT_GOTO, "clamp");
    });
    if (has_direct_routes()) forward_direct();
    for (const std::uint32_t key : {NFT_META_IIFNAME, NFT_META_OIFNAME}) {
      rule("forward", [&] {
        match_name_prefix(key, kInterfacePrefix);
        jump(NFT_JUMP, "clamp");
      });
    }
    for (std::size_t i = 0; i < networks_.size(); ++i) {
      rule("forward", [&] {
        match_range(networks_[i].cluster);
        jump(NFT_GOTO, inbound_chain(i));
      });
    }
    // NAT skips invalid packets, such as a late FIN, so they would leave with their own source.
    for (const Ranges& network : networks_) {
      rule("forward", [&] {
        match_source(network.cluster);
        match_conntrack(NFT_CT_STATE, NF_CT_STATE_INVALID_BIT);
        end(NF_DROP);
      });
    }
  }

  /// The tunnel would carry the mark to the other node, where it has a different meaning. A device
  /// without group-based policy, such as that of dcos-net, would even drop the packet.
  void unmark() {
    hook("unmark", NF_INET_POST_ROUTING, "filter", kUnmarkPriority);
    rule("unmark", [this] {
      meta_load(NFT_META_MARK, nft::kReg);
      compare(NFT_CMP_NEQ, nft::octets_of(std::uint32_t{0}));
      match_name(NFT_META_OIFNAME, kTunnelName);
      clear_mark();
    });
  }

  const NodeFile& node_;
  std::vector<Ranges> networks_;
};

}  // namespace

std::vector<Family> families_in_use(const NodeFile& node) {
  std::vector<Family> families{Family::v4};
  if (!ranges_of(node, Family::v6).empty()) families.push_back(Family::v6);
  return families;
}

std::string table_comment(const NodeFile& node) {
  std::string ranges;
  for (const Family family : families_in_use(node)) {
    for (const Ranges& network : ranges_of(node, family)) {
      ranges += network.cluster.to_string() + ' ';
      for (const Prefix& range : network.allow_from) ranges += '<' + range.to_string() + ' ';
      for (const Prefix& range : network.no_masquerade) ranges += '>' + range.to_string() + ' ';
    }
    for (const LocalNetwork& local : local_networks(node, family))
      ranges += local.node.to_string() + ' ';
  }
  for (const std::string& bridge : node.uplink_bridges) ranges += bridge + ' ';
  if (!node.direct_interface.empty()) {
    ranges += "direct " + node.direct_interface;
    for (const Prefix& subnet : own_subnets(node, Family::v4)) ranges += ' ' + subnet.to_string();
  }
  constexpr std::size_t kDigestBytes = 8;
  std::string comment = "muster networks, schema " + std::to_string(kSchema) + ", ";
  const auto digest = sha1(ranges);
  for (std::size_t i = 0; i < kDigestBytes; ++i) comment += std::to_string(digest[i]) + '.';
  return comment;
}

void write_table(netlink::Writer& out, netlink::Socket& socket, const NodeFile& node,
                 Family family) {
  NetworkTable{out, socket, node, family}.write();
}

std::string port_map_name(Protocol protocol, bool by_address) {
  return std::string{(by_address ? kAddressPorts : kPorts)[protocol == Protocol::tcp ? 0 : 1]};
}

ContainerElement port_element(const HostPort& port, const IpAddress& container) {
  const auto key = port.address ? nft::Fields{}.address(*port.address).port(port.port)
                                : nft::Fields{}.port_alone(port.port);
  return {.family = container.family(),
          .set = port_map_name(port.protocol, port.address.has_value()),
          .element = {key, nft::Fields{}.address(container).port(port.container_port)},
          .port = port};
}

std::vector<ContainerElement> container_elements(const ContainerFile& container) {
  std::vector<ContainerElement> entries;
  for (const std::optional<IpAddress>& own :
       {std::optional{container.address}, container.address6}) {
    if (!own) continue;
    std::set<HostPort> ports;
    for (HostPort port : container.ports) {
      if (!port.applies_to(own->family())) continue;
      port.family.reset();  // within one family, `0.0.0.0` and no address are the same mapping
      if (ports.insert(port).second) entries.push_back(port_element(port, *own));
    }
    if (ports.empty()) continue;
    entries.push_back({.family = own->family(),
                       .set = std::string{kHairpinSet},
                       .element = {nft::Fields{}.address(*own).address(*own), std::nullopt},
                       .port = {}});
  }
  return entries;
}

}  // namespace muster::network
