#include "network/io/rules_schema.hpp"

#include <algorithm>
#include <array>
#include <optional>
#include <string_view>
#include <utility>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/rtnetlink.h>

#include "base/sha1.hpp"
#include "network/core/addresses.hpp"
#include "network/io/rules.hpp"

namespace muster::network {
namespace {

/// Increment this with every change to the rules, so that existing tables are replaced.
constexpr int kSchema = 2;

constexpr std::int32_t kSpoofPriority = -300;  // before conntrack (-200)
constexpr std::int32_t kClampPriority = -150;
constexpr std::int32_t kDnatPriority = -100;  // after VIPs (-110), same as Docker
constexpr std::int32_t kMasqueradePriority = 100;

constexpr std::string_view kInterfacePrefix = "mu";  // of container interfaces
constexpr std::array<char, 16> kTunnel{"muster0"};   // has the same prefix
constexpr std::array<std::string_view, 2> kPorts{"tcp_ports", "udp_ports"};
constexpr std::array<std::string_view, 2> kAddressPorts{"tcp_address_ports", "udp_address_ports"};
constexpr std::string_view kHairpinSet = "itself";

netlink::Bytes bytes_of(std::string_view text) {
  return {reinterpret_cast<const std::uint8_t*>(text.data()), text.size()};
}

std::string name_of(const std::array<std::string_view, 2>& names, Protocol protocol) {
  return std::string{names[protocol == Protocol::tcp ? 0 : 1]};
}

/// Returns the cluster-wide ranges of all networks in one family.
std::vector<Prefix> clusters_of(const NodeFile& node, Family family) {
  std::vector<Prefix> out;
  for (const NodeNetwork& network : node.networks) {
    if (family == Family::v4) out.push_back(network.cluster);
    if (family == Family::v6 && network.cluster6) out.push_back(*network.cluster6);
  }
  std::sort(out.begin(), out.end());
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

class NetworkTable : private nft::TableWriter {
 public:
  NetworkTable(netlink::Writer& out, netlink::Socket& socket, const NodeFile& node, Family family)
      : TableWriter{out, socket, kTable, family},
        node_{node},
        clusters_{clusters_of(node, family)} {}

  nft::SchemaCounts write() {
    table(comment_of(node_));
    sets();
    sources();
    ports();
    leaving();
    clamp();
    return counts_;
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
    set(kHairpinSet,
        {.key_type = nft::concat(address_type(), address_type()), .key_size = 2 * address_size()});
  }

  /// iifname "mu*", oifname "mu*"
  void match_overlay_interface(std::uint32_t key) {
    meta_load(key, nft::kReg);
    compare(NFT_CMP_EQ, bytes_of(kInterfacePrefix));
  }

  void match_source(const Prefix& range) {
    const auto octets = range.address.octets();
    std::vector<std::uint8_t> bits(octets.size());
    for (std::size_t bit = 0; bit < range.length; ++bit) {
      bits[bit / 8] = static_cast<std::uint8_t>(bits[bit / 8] | (0x80U >> (bit % 8)));
    }
    load_source(nft::kReg);
    mask(bits);
    compare(NFT_CMP_EQ, octets);
  }

  void fib(std::uint32_t result, std::uint32_t flags, netlink::Bytes expected) {
    expression("fib", [&] {
      out_.u32_be(NFTA_FIB_DREG, nft::kReg);
      out_.u32_be(NFTA_FIB_RESULT, result);
      out_.u32_be(NFTA_FIB_FLAGS, flags);
    });
    compare(NFT_CMP_EQ, expected);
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
      constexpr std::uint8_t kMissing = 0;
      fib(NFT_FIB_RESULT_OIF, NFTA_FIB_F_SADDR | NFTA_FIB_F_IIF | NFTA_FIB_F_PRESENT,
          {&kMissing, 1});
      end(NF_DROP);
    });
    hook("sources", NF_INET_PRE_ROUTING, "filter", kSpoofPriority);
    rule("sources", [this] {
      match_overlay_interface(NFT_META_IIFNAME);
      meta_load(NFT_META_IIFNAME, nft::kReg);
      compare(NFT_CMP_NEQ, bytes_of(std::string_view{kTunnel.data(), kTunnel.size()}));
      jump(NFT_JUMP, "from_container");
    });
  }

  void ports() {
    chain("host_ports");
    for (const Protocol protocol : {Protocol::tcp, Protocol::udp}) {
      rule("host_ports", [&] {
        load_service(protocol);
        lookup(name_of(kAddressPorts, protocol), nft::kReg);
        dnat(nft::kReg);
      });
      rule("host_ports", [&] {
        match_protocol(protocol);
        payload(NFT_PAYLOAD_TRANSPORT_HEADER, 2, 2, nft::kReg);
        lookup(name_of(kPorts, protocol), nft::kReg);
        dnat(nft::kReg);
      });
    }
    for (const auto& [name, number] :
         {std::pair{"prerouting", NF_INET_PRE_ROUTING}, std::pair{"output", NF_INET_LOCAL_OUT}}) {
      hook(name, number, "nat", kDnatPriority);
      rule(name, [this] {
        constexpr std::uint32_t kLocal = RTN_LOCAL;
        fib(NFT_FIB_RESULT_ADDRTYPE, NFTA_FIB_F_DADDR, nft::octets_of(kLocal));
        jump(NFT_JUMP, "host_ports");
      });
    }
  }

  void leaving() {
    chain("leaving");
    for (const Prefix& cluster : clusters_) {
      rule("leaving", [&] {
        match_range(cluster);
        end(NF_ACCEPT);
      });
    }
    rule("leaving", [this] { masquerade(); });
    hook("postrouting", NF_INET_POST_ROUTING, "nat", kMasqueradePriority);
    rule("postrouting", [this] {
      load_source(nft::kReg);
      load_destination(after_address());
      must_be_in(kHairpinSet);
      masquerade();
    });
    if (v4_) {
      rule("postrouting", [this] {
        match_overlay_interface(NFT_META_OIFNAME);
        match_source(*Prefix::parse("127.0.0.0/8"));
        masquerade();
      });
    }
    for (const Prefix& cluster : clusters_) {
      rule("postrouting", [&] {
        match_source(cluster);
        jump(NFT_GOTO, "leaving");
      });
    }
    // A local client of a VIP enters the tunnel with the node's underlay address. The response
    // would bypass the tunnel and be dropped by rp_filter or by a cloud's source address check.
    for (const LocalNetwork& local : local_networks(node_, v4_ ? Family::v4 : Family::v6)) {
      rule("postrouting", [&] {
        meta_load(NFT_META_OIFNAME, nft::kReg);
        compare(NFT_CMP_EQ, bytes_of(std::string_view{kTunnel.data(), kTunnel.size()}));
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
    hook("forward", NF_INET_FORWARD, "filter", kClampPriority);
    for (const std::uint32_t key : {NFT_META_IIFNAME, NFT_META_OIFNAME}) {
      rule("forward", [&] {
        match_overlay_interface(key);
        jump(NFT_JUMP, "clamp");
      });
    }
  }

  const NodeFile& node_;
  std::vector<Prefix> clusters_;
};

}  // namespace

std::vector<Family> families_of(const NodeFile& node) {
  std::vector<Family> families{Family::v4};
  if (!clusters_of(node, Family::v6).empty()) families.push_back(Family::v6);
  return families;
}

std::string comment_of(const NodeFile& node) {
  std::string ranges;
  for (const Family family : families_of(node)) {
    for (const Prefix& cluster : clusters_of(node, family)) ranges += cluster.to_string() + ' ';
    for (const LocalNetwork& local : local_networks(node, family))
      ranges += local.node.to_string() + ' ';
  }
  constexpr std::size_t kDigestBytes = 8;  // octets
  std::string comment = "muster networks, schema " + std::to_string(kSchema) + ", ";
  const auto digest = sha1(ranges);
  for (std::size_t i = 0; i < kDigestBytes; ++i) comment += std::to_string(digest[i]) + '.';
  return comment;
}

nft::SchemaCounts write_table(netlink::Writer& out, netlink::Socket& socket, const NodeFile& node,
                              Family family) {
  return NetworkTable{out, socket, node, family}.write();
}

nft::SchemaCounts count_table(netlink::Socket& socket, const NodeFile& node, Family family) {
  netlink::Writer unused;
  return write_table(unused, socket, node, family);
}

std::vector<Entry> entries_of(const ContainerFile& container) {
  std::vector<Entry> entries;
  for (const std::optional<IpAddress>& own :
       {std::optional{container.address}, container.address6}) {
    if (!own) continue;
    const Family family = own->family();
    for (const HostPort& port : container.ports) {
      if (port.address && port.address->family() != family) continue;
      const auto to = nft::Fields{}.address(*own).port(port.container_port);
      const auto key = port.address ? nft::Fields{}.address(*port.address).port(port.port)
                                    : nft::Fields{}.port_alone(port.port);
      entries.push_back({.family = family,
                         .set = name_of(port.address ? kAddressPorts : kPorts, port.protocol),
                         .element = {key, to},
                         .port = to_string(port)});
    }
    if (entries.empty() || entries.back().family != family) continue;
    entries.push_back({.family = family,
                       .set = std::string{kHairpinSet},
                       .element = {nft::Fields{}.address(*own).address(*own), std::nullopt},
                       .port = {}});
  }
  return entries;
}

}  // namespace muster::network
