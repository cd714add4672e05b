#include "lb/io/firewall/outside_clients.hpp"

#include <algorithm>
#include <array>
#include <netinet/in.h>  // must precede the kernel's headers
#include <spdlog/spdlog.h>
#include <string>
#include <vector>

#include <linux/netfilter.h>
#include <linux/rtnetlink.h>

#include "base/io/nft/fields.hpp"
#include "base/io/nft/match_writer.hpp"
#include "base/io/nft/owned_table.hpp"
#include "base/io/nft/tables.hpp"
#include "base/text.hpp"
#include "lb/io/firewall/uplinks.hpp"
#include "lb/io/kernel/unanswered.hpp"

namespace muster::lb {
namespace {

namespace nftables = muster::nft;

/// After the overlay network (100), which gives connections to containers a source of its own.
constexpr std::int32_t kOutsidePriority = 110;
/// After the mangle table (-150), where other programs set their marks, and before DNAT (-100).
constexpr std::int32_t kMidStreamPriority = -140;

std::vector<Prefix> ranges_in_family(std::vector<Prefix> ranges, Family family) {
  std::erase_if(ranges, [family](const Prefix& one) { return one.address.family() != family; });
  return ranges;
}

forward::OutsideClients clients_in_family(const forward::OutsideClients& outside, Family family) {
  forward::OutsideClients own{
      ranges_in_family(outside.clients, family), ranges_in_family(outside.vips, family),
      ranges_in_family(outside.containers, family),
      ranges_in_family(outside.restricted_ranges, family), outside.restricted_vips};
  std::erase_if(own.restricted_vips,
                [family](const Vip& vip) { return vip.endpoint.address.family() != family; });
  return own;
}

class OutsideTable : private nftables::MatchWriter {
 public:
  OutsideTable(netlink::Writer& out, netlink::Socket& socket, std::string_view name, Family family)
      : MatchWriter{out, socket, name, family} {}

  void write(const forward::OutsideClients& outside, const std::vector<std::string>& uplinks) {
    table("muster, outside clients of VIPs");
    hook("prerouting", NF_INET_PRE_ROUTING, "filter", kMidStreamPriority);
    if (outside.restricts()) other_hosts_chain(outside, uplinks);
    if (outside.clients.empty()) return;
    masquerade_chains(outside);
    mid_stream_chains(outside);
  }

 private:
  /// Matches only TCP and UDP, so that a router's ICMP errors reach their connections.
  void other_hosts_chain(const forward::OutsideClients& outside,
                         const std::vector<std::string>& uplinks) {
    constexpr const char* kOtherHosts = "other_hosts";
    chain(kOtherHosts);
    for (const Prefix& range : outside.clients) {
      rule(kOtherHosts, [&] {
        match_source(range);
        end(NFT_RETURN);
      });
    }
    const auto drop_if = [this](const auto& match) {
      rule(kOtherHosts, [&] {
        match();
        expression("counter", [] {});
        end(NF_DROP);
      });
    };
    for (const Protocol protocol : {Protocol::tcp, Protocol::udp}) {
      for (const Prefix& range : outside.restricted_ranges) {
        drop_if([&] {
          match_range(range);
          match_protocol(protocol);
        });
      }
      const char* const name = protocol == Protocol::tcp ? "tcp_vips" : "udp_vips";
      if (!vip_set(name, outside.restricted_vips, protocol)) continue;
      drop_if([&] {
        load_service(protocol);
        must_be_in(name);
      });
    }
    for (const std::string& uplink : uplinks) {
      rule("prerouting", [&] {
        match_new();
        match_name(NFT_META_IIFNAME, uplink);
        jump(NFT_JUMP, kOtherHosts);
      });
    }
  }

  /// Writes a set of the VIPs that have this protocol. Returns false, and writes nothing, if none
  /// has.
  bool vip_set(const char* name, const std::vector<Vip>& vips, Protocol protocol) {
    std::vector<nftables::Element> elements;
    for (const Vip& vip : vips) {
      if (vip.protocol == protocol)
        elements.push_back({nftables::Fields{}.endpoint(vip.endpoint), std::nullopt});
    }
    if (elements.empty()) return false;
    set(name, service_shape());
    nftables::write_elements(out_, socket_, {name_, v4_ ? Family::v4 : Family::v6, name}, false,
                             elements);
    return true;
  }

  void masquerade_chains(const forward::OutsideClients& outside) {
    constexpr const char* kClients = "clients";
    clients_chain(kClients, outside, [this] { masquerade(); });
    hook("postrouting", NF_INET_POST_ROUTING, "nat", kOutsidePriority);
    for (const Prefix& range : outside.vips) {
      rule("postrouting", [&] {
        original(v4_ ? NFT_CT_DST_IP : NFT_CT_DST_IP6, nftables::kReg);
        match_loaded_address(range);
        jump(NFT_GOTO, kClients);
      });
    }
  }

  /// Marks the connections that conntrack picks up after their handshake. Most were moved here from
  /// another entry node, and the backend resets them. This node does not reset them itself, because
  /// one whose conntrack entry was flushed or has expired continues if it reaches the same backend.
  void mid_stream_chains(const forward::OutsideClients& outside) {
    constexpr const char* kMidStream = "mid_stream";
    clients_chain(kMidStream, outside, [this] { set_conntrack_mark(kMidStreamMark); });
    for (const Prefix& range : outside.vips) {
      rule("prerouting", [&] {
        match_range(range);
        match_new();
        match_tcp_without_syn();
        conntrack(NFT_CT_MARK);
        compare(NFT_CMP_EQ, nftables::octets_of(std::uint32_t{0}));  // keeps other programs' marks
        jump(NFT_GOTO, kMidStream);
      });
    }
  }

  /// Writes a chain that applies `action` to outside clients, but not to this node or containers.
  template <class Action>
  void clients_chain(std::string_view name, const forward::OutsideClients& outside, Action action) {
    chain(name);
    rule(name, [this] {
      match_local_source();
      end(NF_ACCEPT);
    });
    for (const Prefix& range : outside.containers) {
      rule(name, [&] {
        match_source(range);
        end(NF_ACCEPT);
      });
    }
    for (const Prefix& range : outside.clients) {
      rule(name, [&] {
        match_source(range);
        action();
      });
    }
  }

  /// tcp flags & syn == 0
  void match_tcp_without_syn() {
    constexpr std::uint32_t kFlagsOffset = 13;
    constexpr std::array<std::uint8_t, 1> kSyn{0x02};
    constexpr std::array<std::uint8_t, 1> kNone{0};
    match_protocol(Protocol::tcp);
    payload(NFT_PAYLOAD_TRANSPORT_HEADER, kFlagsOffset, 1, nftables::kReg);
    mask(kSyn);
    compare(NFT_CMP_EQ, kNone);
  }

  void set_conntrack_mark(std::uint32_t mark) {
    expression("immediate", [&] {
      out_.u32_be(NFTA_IMMEDIATE_DREG, nftables::kReg);
      data(NFTA_IMMEDIATE_DATA, mark);
    });
    expression("ct", [this] {
      out_.u32_be(NFTA_CT_KEY, NFT_CT_MARK);
      out_.u32_be(NFTA_CT_SREG, nftables::kReg);
    });
  }

  /// fib saddr type local
  void match_local_source() {
    expression("fib", [this] {
      out_.u32_be(NFTA_FIB_DREG, nftables::kReg);
      out_.u32_be(NFTA_FIB_RESULT, NFT_FIB_RESULT_ADDRTYPE);
      out_.u32_be(NFTA_FIB_FLAGS, NFTA_FIB_F_SADDR);
    });
    const std::uint32_t local = RTN_LOCAL;
    compare(NFT_CMP_EQ, nftables::octets_of(local));
  }
};

}  // namespace

Result<std::size_t> reconcile_outside_clients(std::string_view table,
                                              const forward::OutsideClients& outside) {
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  if (outside.clients.empty() && (!socket || !nftables::is_there(*socket))) return std::size_t{0};
  if (!socket) return socket.error();
  std::vector<std::string> uplinks;
  if (outside.restricts()) {
    auto found = find_uplink_names(outside.node);
    if (!found) return found.error();
    uplinks = *std::move(found);
  }
  const auto changed = nftables::reconcile_tables(*socket, [&](Family family) {
    const forward::OutsideClients own = clients_in_family(outside, family);
    nftables::TableSpec spec{std::string{table} + "_outside", family};
    if (own.clients.empty() && (!own.restricts() || uplinks.empty())) return spec;
    spec.structure = [&socket, &uplinks, name = spec.name, family, own](netlink::Writer& out) {
      OutsideTable{out, *socket, name, family}.write(own, uplinks);
    };
    return spec;
  });
  if (changed && *changed > 0 && !uplinks.empty()) {
    spdlog::info("lb: dropping connections to VIPs that arrive on {}, except from lb.outside",
                 join(uplinks));
  }
  return changed;
}

}  // namespace muster::lb
