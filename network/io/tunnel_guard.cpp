#include "network/io/tunnel_guard.hpp"

#include <algorithm>
#include <iterator>
#include <string>
#include <vector>

#include <linux/netfilter.h>

#include "base/io/nft/fields.hpp"
#include "base/io/nft/table_writer.hpp"
#include "base/io/nft/tables.hpp"
#include "network/io/rule_writer.hpp"
#include "network/io/rules.hpp"

namespace muster::network {
namespace {

constexpr const char* kGuardTable = "muster_tunnel";
constexpr const char* kMembers = "members";
constexpr std::int32_t kGuardPriority = -300;    // before conntrack (-200)
constexpr std::int32_t kMemberNatPriority = 99;  // before the masquerading of muster_net (100)

std::string guard_comment(const TunnelPlan& plan) {
  return "muster tunnel, schema 2, " + plan.self.to_string() + ' ' + std::to_string(plan.port);
}

class GuardTable : private OverlayRuleWriter {
 public:
  GuardTable(netlink::Writer& out, netlink::Socket& socket, const TunnelPlan& plan)
      : OverlayRuleWriter{out, socket, kGuardTable, plan.self.family()}, plan_{plan} {}

  nft::SchemaCounts write() {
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
    return counts_;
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

std::vector<IpAddress> set_minus(const std::vector<IpAddress>& one,
                                 const std::vector<IpAddress>& other) {
  std::vector<IpAddress> out;
  std::ranges::set_difference(one, other, std::back_inserter(out));
  return out;
}

void write_members(netlink::Writer& out, netlink::Socket& socket, Family family, bool removal,
                   const std::vector<IpAddress>& members) {
  if (members.empty()) return;
  nft::write_elements(out, socket, {kGuardTable, family, kMembers}, removal, elements_of(members));
}

}  // namespace

Result<TunnelGuard> TunnelGuard::open() {
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  if (!socket) return socket.error();
  return TunnelGuard{std::move(*socket)};
}

Result<void> TunnelGuard::read(const TunnelPlan& plan) {
  applied_.reset();
  const Family family = plan.self.family();
  const auto table = nft::read_table(socket_, family, kGuardTable);
  if (!table) return table.error();
  const auto rules = nft::count_rules(socket_, family, kGuardTable);
  if (!rules) return rules.error();
  netlink::Writer unused;
  const nft::SchemaCounts expected = GuardTable{unused, socket_, plan}.write();
  if (!table->there || table->flags != 0 || table->comment != guard_comment(plan) ||
      table->objects != expected.objects || *rules != expected.rules) {
    return {};
  }
  std::vector<IpAddress> members;
  const auto listed =
      nft::dump_set(socket_, family, kGuardTable, kMembers, [&](const netlink::Message& message) {
        nft::each_element(message, [&](netlink::Bytes element) {
          netlink::Bytes key = nft::data_of(element, NFTA_SET_ELEM_KEY);
          if (const auto member = nft::read_address(key, family)) members.push_back(*member);
        });
      });
  if (!listed) return listed.error();
  std::ranges::sort(members);
  applied_ = Applied{guard_comment(plan), std::move(members)};
  return {};
}

Result<void> TunnelGuard::replace(const TunnelPlan& plan) {
  netlink::Writer out;
  nft::begin_batch(out, socket_.next_sequence());
  for (const Family family : {Family::v4, Family::v6}) {
    nft::write_removal(out, socket_, kGuardTable, family);
  }
  GuardTable{out, socket_, plan}.write();
  write_members(out, socket_, plan.self.family(), false, plan.members);
  return nft::commit(socket_, out);
}

Result<std::size_t> TunnelGuard::reconcile(const TunnelPlan& plan, bool verify) {
  const bool same = applied_ && applied_->comment == guard_comment(plan);
  if (verify || !same) {
    if (const auto done = read(plan); !done) return done.error();
    if (!applied_) {
      if (const auto done = replace(plan); !done) return done.error();
      applied_ = Applied{guard_comment(plan), plan.members};
      return std::size_t{1};
    }
  }
  const auto added = set_minus(plan.members, applied_->members);
  const auto removed = set_minus(applied_->members, plan.members);
  if (added.empty() && removed.empty()) return std::size_t{0};
  netlink::Writer out;
  nft::begin_batch(out, socket_.next_sequence());
  write_members(out, socket_, plan.self.family(), true, removed);
  write_members(out, socket_, plan.self.family(), false, added);
  if (const auto done = nft::commit(socket_, out); !done) {
    applied_.reset();
    return done.error();
  }
  applied_ = Applied{guard_comment(plan), plan.members};
  return added.size() + removed.size();
}

Result<std::size_t> TunnelGuard::remove() {
  applied_.reset();
  return remove_tables(socket_, kGuardTable);
}

}  // namespace muster::network
