#include "network/io/overlay/tunnel_guard.hpp"

#include <netinet/in.h>  // conflicts with the kernel headers if it follows them
#include <string>
#include <vector>

#include <linux/netfilter.h>

#include "base/io/nft/fields.hpp"
#include "base/io/nft/owned_table.hpp"
#include "base/io/nft/table_names.hpp"
#include "base/io/nft/table_writer.hpp"
#include "network/io/rule_writer.hpp"

namespace muster::network {
namespace {

constexpr const char* kMembers = "members";
constexpr std::int32_t kGuardPriority = -300;    // before conntrack (-200)
constexpr std::int32_t kMemberNatPriority = 99;  // before the masquerading of muster_net (100)

std::string guard_comment(const TunnelPlan& plan) {
  return "muster tunnel, schema 2, " + plan.self.to_string() + ' ' + std::to_string(plan.port);
}

class GuardTable : private OverlayRuleWriter {
 public:
  GuardTable(netlink::Writer& out, netlink::Socket& socket, const TunnelPlan& plan)
      : OverlayRuleWriter{out, socket, nft::kTunnelTable, plan.self.family()}, plan_{plan} {}

  void write() {
    table(guard_comment(plan_));
    set(kMembers, {.key_type = address_type(), .key_size = address_size()});
    prerouting();
    input();
    forward();
    masquerade_to_members();
    hook("output", NF_INET_LOCAL_OUT, "filter", kGuardPriority);
    rule("output", [this] {
      match_tunnel();
      expression("notrack", [] {});
    });
  }

 private:
  /// Drops packets with a forged member address, and exempts members' packets from conntrack.
  void prerouting() {
    chain("from_member");
    // A container on a bridge, unlike one of muster-cni, can send with a member's address.
    rule("from_member", [this] {
      match_name(NFT_META_IIFKIND, "bridge");
      match_forged_source();
      end(NF_DROP);
    });
    rule("from_member", [this] {
      load_destination(nft::kReg);
      compare(NFT_CMP_EQ, plan_.self.octets());
      expression("notrack", [] {});
    });
    hook("prerouting", NF_INET_PRE_ROUTING, "filter", kGuardPriority);
    rule("prerouting", [this] {
      match_tunnel();
      load_source(nft::kReg);
      must_be_in(kMembers);
      jump(NFT_GOTO, "from_member");
    });
  }

  /// The tunnel's socket receives on every local, broadcast and multicast address, and all of that
  /// traffic passes the input hook. Members send only to the node's address; a packet to another
  /// address may be a container's, which its node has masqueraded.
  void input() {
    chain("arriving");
    rule("arriving", [this] {
      load_destination(nft::kReg);
      compare(NFT_CMP_NEQ, plan_.self.octets());
      end(NF_DROP);
    });
    rule("arriving", [this] {
      load_source(nft::kReg);
      must_not_be_in(kMembers);
      end(NF_DROP);
    });
    hook("input", NF_INET_LOCAL_IN, "filter", kGuardPriority);
    rule("input", [this] {
      match_tunnel();
      jump(NFT_GOTO, "arriving");
    });
  }

  /// Masquerading would give a forwarded packet this node's address, which other members trust.
  void forward() {
    hook("forward", NF_INET_FORWARD, "filter", kGuardPriority);
    rule("forward", [this] {
      match_tunnel();
      load_destination(nft::kReg);
      must_be_in(kMembers);
      load_source(nft::kReg);
      must_not_be_in(kMembers);
      end(NF_DROP);
    });
  }

  /// Containers' connections to members are masqueraded even within `no_masquerade`. The member
  /// would otherwise respond through the tunnel, and strict rp_filter drops such traffic.
  void masquerade_to_members() {
    constexpr std::string_view kDockerBridgePrefix = "d-";
    hook("postrouting", NF_INET_POST_ROUTING, "nat", kMemberNatPriority);
    for (const std::string_view prefix : {kInterfacePrefix, kDockerBridgePrefix}) {
      rule("postrouting", [&] {
        match_name_prefix(NFT_META_IIFNAME, prefix);
        load_destination(nft::kReg);
        must_be_in(kMembers);
        masquerade();
      });
    }
  }

  /// udp dport 64000
  void match_tunnel() {
    const std::uint8_t port[] = {static_cast<std::uint8_t>(plan_.port >> 8),
                                 static_cast<std::uint8_t>(plan_.port)};
    match_protocol(Protocol::udp);
    payload(NFT_PAYLOAD_TRANSPORT_HEADER, 2, 2, nft::kReg);
    compare(NFT_CMP_EQ, port);
  }

  const TunnelPlan& plan_;
};

std::vector<nft::Element> elements_of(const std::vector<IpAddress>& members) {
  std::vector<nft::Element> out;
  out.reserve(members.size());
  for (const IpAddress& member : members) {
    out.push_back({nft::Fields{}.address(member), std::nullopt});
  }
  return out;
}

}  // namespace

Result<std::size_t> TunnelGuard::reconcile(netlink::Socket& socket, const TunnelPlan& plan,
                                           bool verify) {
  const std::string comment = guard_comment(plan);
  if (!verify && applied_comment_ == comment && applied_members_ == plan.members) {
    return std::size_t{0};
  }
  auto changed = nft::reconcile_tables(socket, [&](Family family) {
    if (family != plan.self.family()) return nft::TableSpec{nft::kTunnelTable, family};
    return nft::TableSpec{nft::kTunnelTable, family,
                          [&](netlink::Writer& out) {
                            GuardTable{out, socket, plan}.write();
                          },
                          [&, family](netlink::Writer& out) {
                            nft::write_elements(out, socket, {nft::kTunnelTable, family, kMembers},
                                                false, elements_of(plan.members));
                          }};
  });
  applied_comment_ = changed ? comment : "";
  applied_members_ = plan.members;
  return changed;
}

}  // namespace muster::network
