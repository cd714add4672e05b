#include "lb/io/firewall/chains.hpp"

#include <algorithm>
#include <array>
#include <cstring>
#include <netinet/in.h>  // must precede the kernel's headers
#include <string>
#include <utility>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nf_tables_compat.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/xt_comment.h>
#include <linux/netfilter/xt_conntrack.h>
#include <linux/netfilter/xt_tcpudp.h>

#include "base/io/firewall/rule.hpp"
#include "lb/io/nft/link.hpp"
#include "lb/io/nft/notes.hpp"
#include "lb/io/nft/rules.hpp"

namespace muster::lb::firewall {
namespace {

using forward::Accepted;
using forward::Chain;
using forward::Kind;
using forward::Table;
namespace rules = muster::firewall;
using VerdictKind = rules::Verdict::Kind;

std::uint8_t number_of(Kind kind) {
  return kind == Kind::ip ? NFPROTO_IPV4 : kind == Kind::ip6 ? NFPROTO_IPV6 : NFPROTO_INET;
}

Kind kind_of(std::uint8_t family) {
  return family == NFPROTO_IPV4 ? Kind::ip : family == NFPROTO_IPV6 ? Kind::ip6 : Kind::inet;
}

/// Chains by these names in these tables are iptables-nft's, whoever has made them.
bool is_iptables(const Table& table, std::string_view chain) {
  constexpr std::array<std::string_view, 4> kTables{"filter", "mangle", "raw", "security"};
  return table.kind != Kind::inet &&
         (chain == "FORWARD" || chain == "INPUT" || forward::is_docker_chain(chain)) &&
         std::find(kTables.begin(), kTables.end(), table.name) != kTables.end();
}

Table summarize_chains(const rules::TableKey& key, const rules::Chains& chains,
                       std::string_view tag) {
  Table table{kind_of(key.first), key.second, {}};
  for (const auto& [name, found] : chains) {
    Chain& chain = table.chains[name];
    if (found.type != "filter") continue;
    chain.on_forward = found.hook == NF_INET_FORWARD;
    chain.on_input = found.hook == NF_INET_LOCAL_IN && table.name != tag;
    chain.policy_drops = (chain.on_forward || chain.on_input) && found.policy_drops;
  }
  return table;
}

/// Returns true for a rule such as `ct status dnat accept`.
bool accepts_translated(const rules::Rule& rule) {
  const rules::RuleResult result = rules::evaluate_for_all(rule, true);
  return result.match == rules::Match::yes && result.verdict.kind == VerdictKind::accept;
}

void note_jump(const std::string& target, bool is_conditional, std::uint64_t handle, Chain& chain) {
  chain.jumps.insert(target);
  if (!is_conditional) chain.jumps_always.insert(target);
  if (!chain.on_forward || !forward::is_docker_chain(target)) return;
  chain.last_docker_jump = handle;
  for (const auto& own : chain.ours) chain.misplaced.insert(own.second);
}

void note_rule(const rules::Rule& rule, std::string_view tag, Chain& chain) {
  if (const std::string note = rule.comment(); forward::is_note(tag, note)) {
    chain.ours.emplace(note, rule.handle());
    if (chain.drops && forward::is_docker_chain(rule.chain()))
      chain.misplaced.insert(rule.handle());
    return;
  }
  const rules::RuleResult result = rules::evaluate_for_all(rule);
  const VerdictKind kind = result.verdict.kind;
  const bool is_conditional = result.match != rules::Match::yes;
  if (is_conditional && !chain.drops && chain.jumps.empty() && accepts_translated(rule)) {
    chain.accepts_translated = true;
  }
  if (kind == VerdictKind::drop || kind == VerdictKind::unknown) chain.drops = true;
  if (kind == VerdictKind::drop && !is_conditional) chain.drops_rest = true;
  if (result.verdict.chain.empty()) return;
  note_jump(result.verdict.chain, is_conditional, rule.handle(), chain);
}

/// One rule into a table of somebody else's.
class RuleWriter : private nft::TableWriter {
 public:
  RuleWriter(netlink::Writer& out, netlink::Socket& socket, const Table& table,
             const Accepted& accepted)
      : TableWriter{out, socket, table.name, accepted.to.address.family()}, accepted_{accepted} {
    family_ = number_of(table.kind);
  }

  /// Inserts the rule after the one with the handle `after`, or else at the head of the chain.
  void write(std::string_view chain, std::optional<std::uint64_t> after, std::string_view note,
             bool as_iptables) {
    open(NFT_MSG_NEWRULE, after ? NLM_F_APPEND : 0);
    if (after) out_.u64_be(NFTA_RULE_POSITION, *after);
    out_.text(NFTA_RULE_TABLE, name_);
    out_.text(NFTA_RULE_CHAIN, chain);
    const bool drops = accepted_.way == forward::Way::to_other_bridges;
    out_.nest(NFTA_RULE_EXPRESSIONS, [&] {
      if (drops) {
        meta_load(NFT_META_OIFNAME, nft::kReg);
        compare(NFT_CMP_NEQ, kDockerPrefix);
      }
      if (forward::is_input(accepted_.way)) {
        match_input(as_iptables);
      } else if (as_iptables) {
        match_conntrack();
      } else {
        match_original();
      }
      if (as_iptables) match_comment(note);
      expression("counter", [] {});
      // After a return from DOCKER, Docker 28 would drop VIP connections if "icc" is false.
      end(drops ? NF_DROP : chain == forward::kDockerIsolationChain ? NFT_RETURN : NF_ACCEPT);
    });
    if (as_iptables && accepted_.way == forward::Way::tunnel) {
      // The kernel accepts the udp match only in a rule that declares the protocol.
      out_.nest(NFTA_RULE_COMPAT, [this] {
        out_.u32_be(NFTA_RULE_COMPAT_PROTO, nft::number_of(Protocol::udp));
        out_.u32_be(NFTA_RULE_COMPAT_FLAGS, 0);
      });
    }
    if (!as_iptables) {
      std::vector<std::uint8_t> text{note.begin(), note.end()};
      text.push_back(0);
      out_.attribute(NFTA_RULE_USERDATA, nft::Notes{}.note(0, text).bytes());
    }
    out_.end();
  }

 private:
  /// The start of the names of the overlay's Docker bridges.
  static constexpr std::array<std::uint8_t, 2> kDockerPrefix{'d', '-'};

  template <class Info>
  void match(std::string_view name, std::uint32_t revision, const Info& info) {
    constexpr std::size_t kAligned = (sizeof info + 7) & ~std::size_t{7};  // XT_ALIGN
    std::vector<std::uint8_t> octets(kAligned);
    std::memcpy(octets.data(), &info, sizeof info);
    expression("match", [&] {
      out_.text(NFTA_MATCH_NAME, name);
      out_.u32_be(NFTA_MATCH_REV, revision);
      out_.attribute(NFTA_MATCH_INFO, octets);
    });
  }

  bool by_source() const {
    return accepted_.way == forward::Way::from_containers ||
           accepted_.way == forward::Way::to_other_bridges;
  }
  /// The source of the replies is the destination after DNAT, which covers host ports.
  bool by_reply() const { return accepted_.way == forward::Way::to_containers; }

  /// -i mu+ -s PREFIX, or -d ADDRESS -p udp --dport PORT. The interface keeps other hosts from
  /// passing with a forged source address.
  void match_input(bool as_iptables) {
    if (family_ == NFPROTO_INET) {
      const std::uint8_t family = nft::nf_family(accepted_.to.address.family());
      meta_load(NFT_META_NFPROTO, nft::kReg);
      compare(NFT_CMP_EQ, {&family, 1});
    }
    if (accepted_.way == forward::Way::tunnel) return match_tunnel(as_iptables);
    constexpr std::array<std::uint8_t, 2> kOverlayPrefix{'m', 'u'};
    const bool is_direct = accepted_.way == forward::Way::direct_to_node;
    if (!is_direct) {
      meta_load(NFT_META_IIFNAME, nft::kReg);
      compare(NFT_CMP_EQ,
              accepted_.way == forward::Way::docker_to_node ? kDockerPrefix : kOverlayPrefix);
    }
    load_source(nft::kReg);
    mask(mask_bits());
    compare(NFT_CMP_EQ, accepted_.to.address.octets());
    if (is_direct) match_range(accepted_.to);  // the overlay's rules have checked the sender
  }

  void match_tunnel(bool as_iptables) {
    const std::uint16_t port = accepted_.service->second.number();
    match_protocol(Protocol::udp);
    if (accepted_.to.length > 0) match_range(accepted_.to);
    if (as_iptables) return match("udp", 0, xt_udp{{0, UINT16_MAX}, {port, port}, 0});
    const std::array<std::uint8_t, 2> bytes{static_cast<std::uint8_t>(port >> 8),
                                            static_cast<std::uint8_t>(port & 0xFF)};
    payload(NFT_PAYLOAD_TRANSPORT_HEADER, 2, 2, nft::kReg);
    compare(NFT_CMP_EQ, bytes);
  }

  /// -m conntrack --ctorigsrc PREFIX, or --ctorigdst PREFIX [--ctproto PROTOCOL --ctorigdstport
  /// PORT]
  void match_conntrack() {
    xt_conntrack_mtinfo3 info{};
    const auto address = accepted_.to.address.octets();
    const auto bits = mask_bits();
    const auto set = [&](nf_inet_addr& range, nf_inet_addr& mask, std::uint16_t flag) {
      std::memcpy(&range, address.data(), address.size());
      std::memcpy(&mask, bits.data(), bits.size());
      info.match_flags = flag;
    };
    if (by_source()) {
      set(info.origsrc_addr, info.origsrc_mask, XT_CONNTRACK_ORIGSRC);
    } else if (by_reply()) {
      set(info.replsrc_addr, info.replsrc_mask, XT_CONNTRACK_REPLSRC);
    } else {
      set(info.origdst_addr, info.origdst_mask, XT_CONNTRACK_ORIGDST);
    }
    if (accepted_.service) {
      const auto& [protocol, port] = *accepted_.service;
      info.match_flags |= XT_CONNTRACK_PROTO | XT_CONNTRACK_ORIGDST_PORT;
      info.l4proto = nft::number_of(protocol);
      info.origdst_port = info.origdst_port_high = port.number();
    }
    if (accepted_.way >= forward::Way::to_published_ports) {  // [!] --ctstate DNAT
      info.match_flags |= XT_CONNTRACK_STATE;
      info.state_mask = XT_CONNTRACK_STATE_DNAT;
      info.invert_flags = accepted_.way == forward::Way::to_other_bridges ? XT_CONNTRACK_STATE
                                                                          : XT_CONNTRACK_ORIGDST;
    }
    match("conntrack", 3, info);
  }

  void match_comment(std::string_view note) {
    xt_comment_info info{};
    note.copy(info.comment, sizeof info.comment - 1);
    match("comment", 0, info);
  }

  /// ct original ip saddr PREFIX, or ct original ip daddr PREFIX [ct original protocol … ct
  /// original proto-dst …]
  void match_original() {
    if (accepted_.service) {
      const auto& [protocol, port] = *accepted_.service;
      original(NFT_CT_PROTOCOL, nft::kReg);
      const std::uint8_t number = nft::number_of(protocol);
      compare(NFT_CMP_EQ, {&number, 1});
      original(NFT_CT_PROTO_DST, nft::kReg);
      const std::array<std::uint8_t, 2> octets{static_cast<std::uint8_t>(port.number() >> 8),
                                               static_cast<std::uint8_t>(port.number() & 0xFF)};
      compare(NFT_CMP_EQ, octets);
    }
    const bool source = by_source() || by_reply();
    const std::uint32_t end =
        v4_ ? (source ? NFT_CT_SRC_IP : NFT_CT_DST_IP) : (source ? NFT_CT_SRC_IP6 : NFT_CT_DST_IP6);
    expression("ct", [&] {
      out_.u32_be(NFTA_CT_KEY, end);
      out_.u32_be(NFTA_CT_DREG, nft::kReg);
      out_.u8(NFTA_CT_DIRECTION, by_reply() ? IP_CT_DIR_REPLY : IP_CT_DIR_ORIGINAL);
    });
    const auto address = accepted_.to.address.octets();
    if (accepted_.to.length < address.size() * 8) mask(mask_bits());
    compare(NFT_CMP_EQ, address);
  }

  std::vector<std::uint8_t> mask_bits() const {
    std::vector<std::uint8_t> bits(accepted_.to.address.octets().size());
    for (std::size_t bit = 0; bit < accepted_.to.length; ++bit) {
      bits[bit / 8] = static_cast<std::uint8_t>(bits[bit / 8] | (0x80U >> (bit % 8)));
    }
    return bits;
  }

  const Accepted& accepted_;
};

}  // namespace

Result<std::vector<Table>> read(netlink::Socket& socket, std::string_view tag) {
  std::vector<Table> tables;
  const auto found = rules::read_chains(socket);
  if (!found && !nft::is_there(socket)) return tables;
  if (!found) return found.error();
  for (const auto& [key, chains] : *found) {
    const Table empty = summarize_chains(key, chains, tag);
    const bool filters = std::ranges::any_of(empty.chains, [](const auto& chain) {
      return chain.second.on_forward || chain.second.on_input;
    });
    if (!filters || tables.size() == kMaxTables) continue;
    Table& table = tables.emplace_back();
    const auto done = rules::read_rules(
        socket, key, {}, [&] { table = empty; },
        [&](const rules::Rule& rule) { note_rule(rule, tag, table.chains[rule.chain()]); });
    if (!done) return done.error();
  }
  return tables;
}

bool is_owned(netlink::Socket& socket, const Table& table) {
  auto flags = rules::read_table_flags(socket);
  return flags && ((*flags)[{number_of(table.kind), table.name}] & NFT_TABLE_F_OWNER) != 0;
}

void write(netlink::Writer& out, netlink::Socket& socket, const Table& table,
           const forward::Edit& edit, std::string_view tag) {
  for (const std::uint64_t handle : edit.remove) {
    nft::begin(out, NFT_MSG_DELRULE, 0, socket.next_sequence(), number_of(table.kind));
    out.text(NFTA_RULE_TABLE, table.name);
    out.text(NFTA_RULE_CHAIN, edit.chain);
    out.u64_be(NFTA_RULE_HANDLE, handle);
    out.end();
  }
  // Each goes before those that are there already.
  for (auto accepted = edit.add.rbegin(); accepted != edit.add.rend(); ++accepted) {
    RuleWriter{out, socket, table, *accepted}.write(
        edit.chain, table.chains.at(edit.chain).last_docker_jump, forward::note_of(tag, *accepted),
        is_iptables(table, edit.chain));
  }
}

}  // namespace muster::lb::firewall
