#include "network/io/firewall/firewall_trace.hpp"

#include <algorithm>
#include <cerrno>
#include <netinet/in.h>
#include <string_view>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>

#include "base/io/nft/table_names.hpp"
#include "base/io/nft/table_writer.hpp"
#include "base/io/nft/tables.hpp"

namespace muster::network::firewall {
namespace {

constexpr std::int32_t kConntrackPriority = -200;
/// All NAT chains of a hook run at this priority, in the order of their own priorities.
constexpr std::int32_t kNatHookPriority = -100;
constexpr std::int32_t kVipNatPriority = -110;

std::string family_name(std::uint8_t family) {
  if (family == NFPROTO_INET) return "inet";
  return family == NFPROTO_IPV4 ? "ip" : "ip6";
}

}  // namespace

/// Follows one packet through one table, along every branch that it might take.
class Ruleset::Trace {
 public:
  struct Outcome {
    bool may_accept = false;
    bool may_return = false;  // to the calling chain, or to the policy
  };

  Trace(netlink::Socket& socket, const TableKey& key, const Table& table, const Packet& packet)
      : socket_{socket}, key_{key}, table_{table}, packet_{packet} {}

  /// Evaluates each chain only once. The kernel limits the depth of jumps to 16.
  Outcome run(const std::string& name) {
    const auto [cached, is_new] = outcomes_.try_emplace(name, Outcome{.may_accept = true});
    const auto chain = table_.find(name);
    if (is_new && chain != table_.end()) cached->second = run_rules(chain->second);
    return cached->second;
  }

 private:
  Outcome run_rules(const Chain& chain) {
    using Kind = Verdict::Kind;
    const SetLookup lookup = [this](std::string_view set, netlink::Bytes key) {
      return find_element(set, key);
    };
    Outcome outcome;
    for (const std::vector<std::uint8_t>& rule : chain.rules) {
      const RuleResult result = evaluate_rule(rule, packet_, lookup);
      const Kind kind = result.verdict.kind;
      if (result.match == Match::no || kind == Kind::next_rule) continue;
      const Outcome step = kind == Kind::jump || kind == Kind::go_to
                               ? run(result.verdict.chain)
                               : Outcome{kind == Kind::accept, kind == Kind::leave_chain};
      if (step.may_accept) return step;
      if (kind == Kind::jump && step.may_return) continue;
      outcome.may_return = outcome.may_return || step.may_return;
      if (result.match == Match::yes) return outcome;
    }
    return {.may_accept = false, .may_return = true};
  }

  std::optional<std::uint32_t> key_size(std::string_view set) {
    netlink::Writer out;
    nft::begin(out, NFT_MSG_GETSET, NLM_F_ACK, socket_.next_sequence(), key_.first);
    out.text(NFTA_SET_TABLE, key_.second);
    out.text(NFTA_SET_NAME, set);
    out.end();
    std::optional<std::uint32_t> size;
    const auto done = socket_.request(out.bytes(), [&size](const netlink::Message& message) {
      size = netlink::find(message.attributes(sizeof(nfgenmsg)), NFTA_SET_KEY_LEN).u32_be();
    });
    return done ? size : std::nullopt;
  }

  /// Lets the kernel do the lookup, which covers intervals and concatenations.
  RuleResult find_element(std::string_view set, netlink::Bytes key) {
    const auto size = key_size(set);
    if (!size || *size > key.size()) return {Match::maybe};
    netlink::Writer out;
    nft::begin(out, NFT_MSG_GETSETELEM, NLM_F_ACK, socket_.next_sequence(), key_.first);
    out.text(NFTA_SET_ELEM_LIST_TABLE, key_.second);
    out.text(NFTA_SET_ELEM_LIST_SET, set);
    out.nest(NFTA_SET_ELEM_LIST_ELEMENTS, [&] {
      out.nest(NFTA_LIST_ELEM, [&] {
        out.nest(NFTA_SET_ELEM_KEY, [&] { out.attribute(NFTA_DATA_VALUE, key.first(*size)); });
      });
    });
    out.end();
    RuleResult found;
    const auto done = socket_.request(out.bytes(), [&found](const netlink::Message& message) {
      const netlink::Bytes elements =
          netlink::find(message.attributes(sizeof(nfgenmsg)), NFTA_SET_ELEM_LIST_ELEMENTS).value;
      const netlink::Bytes element = netlink::find(elements, NFTA_LIST_ELEM).value;
      found.verdict = decode_verdict(netlink::find(element, NFTA_SET_ELEM_DATA).value);
    });
    if (done) return found;
    return {done.error().value() == ENOENT ? Match::no : Match::maybe};
  }

  netlink::Socket& socket_;
  const TableKey& key_;
  const Table& table_;
  const Packet& packet_;
  std::map<std::string, Outcome> outcomes_;
};

Result<Ruleset> Ruleset::read(Hooks hooks) {
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  if (!socket) return socket.error();
  Ruleset ruleset{std::move(*socket)};
  if (const auto done = ruleset.read_chains(hooks); !done) return done.error();
  for (auto& [key, table] : ruleset.tables_) {
    if (const auto done = ruleset.read_rules(key, table); !done) return done.error();
  }
  return ruleset;
}

Result<void> Ruleset::read_chains(Hooks hooks) {
  const auto add_chain = [this](const netlink::Message& message) {
    const auto header = message.fixed<nfgenmsg>();
    const netlink::Bytes attributes = message.attributes(sizeof(nfgenmsg));
    const std::string table{netlink::find(attributes, NFTA_CHAIN_TABLE).text()};
    if (!header || (header->nfgen_family != NFPROTO_INET && nft::is_muster_table(table))) return;
    const std::string name{netlink::find(attributes, NFTA_CHAIN_NAME).text()};
    Chain& chain = tables_[{header->nfgen_family, table}][name];
    const netlink::Bytes hook = netlink::find(attributes, NFTA_CHAIN_HOOK).value;
    chain.hook = netlink::find(hook, NFTA_HOOK_HOOKNUM).u32_be();
    chain.priority =
        static_cast<std::int32_t>(netlink::find(hook, NFTA_HOOK_PRIORITY).u32_be().value_or(0));
    chain.is_nat = netlink::find(attributes, NFTA_CHAIN_TYPE).text() == "nat";
    chain.policy_drops = netlink::find(attributes, NFTA_CHAIN_POLICY).u32_be() == NF_DROP;
  };
  const auto omit_if_dormant = [this](const netlink::Message& message) {
    const auto header = message.fixed<nfgenmsg>();
    const netlink::Bytes attributes = message.attributes(sizeof(nfgenmsg));
    const std::uint32_t flags = netlink::find(attributes, NFTA_TABLE_FLAGS).u32_be().value_or(0);
    if (!header || (flags & NFT_TABLE_F_DORMANT) == 0) return;
    tables_.erase(
        {header->nfgen_family, std::string{netlink::find(attributes, NFTA_TABLE_NAME).text()}});
  };
  auto done = nft::read_objects(socket_, NFPROTO_UNSPEC, NFT_MSG_GETCHAIN, {}, {}, add_chain);
  const auto is_relevant = [hooks](const auto& entry) {
    const Chain& chain = entry.second;
    if (hooks == Hooks::all_with_nat) return chain.hook.has_value();
    if (chain.is_nat) return hooks == Hooks::all && chain.priority < kVipNatPriority;
    return hooks == Hooks::all ? chain.hook.has_value()
                               : chain.hook == NF_INET_LOCAL_IN || chain.hook == NF_INET_FORWARD;
  };
  std::erase_if(tables_,
                [&](const auto& table) { return std::ranges::none_of(table.second, is_relevant); });
  if (!done || tables_.empty()) return done;
  return nft::read_objects(socket_, NFPROTO_UNSPEC, NFT_MSG_GETTABLE, {}, {}, omit_if_dormant);
}

Result<void> Ruleset::read_rules(const TableKey& key, Table& table) {
  const auto add_rule = [&](const netlink::Message& message) {
    if (++rule_count_ > kMaxTracedRules) return;
    const netlink::Bytes attributes = message.attributes(sizeof(nfgenmsg));
    const netlink::Bytes rule = netlink::find(attributes, NFTA_RULE_EXPRESSIONS).value;
    const std::string chain{netlink::find(attributes, NFTA_RULE_CHAIN).text()};
    table[chain].rules.emplace_back(rule.begin(), rule.end());
  };
  auto done = nft::read_objects(socket_, key.first, NFT_MSG_GETRULE, key.second, {}, add_rule);
  if (rule_count_ > kMaxTracedRules) return netlink::errno_code(E2BIG);
  return done;
}

std::vector<ChainName> Ruleset::blocking_chains(Packet packet, std::uint32_t hook, Stage stage) {
  const bool is_before = stage == Stage::before_conntrack || stage == Stage::before_translation;
  std::vector<ChainName> blocking;
  for (const auto& [key, table] : tables_) {
    if (key.first != NFPROTO_INET && key.first != nft::nf_family(packet.source.family())) continue;
    for (const auto& [name, chain] : table) {
      const bool in_stage =
          stage == Stage::translation ? chain.is_nat
          : chain.is_nat              ? is_before && chain.priority < kVipNatPriority
                         : stage == Stage::any || is_before == (chain.priority < kNatHookPriority);
      if (chain.hook != hook || !in_stage) continue;
      if (stage == Stage::before_conntrack && chain.priority >= kConntrackPriority) continue;
      packet.needs_conntrack = is_before && chain.priority < kConntrackPriority;
      packet.needs_translation = chain.is_nat;
      const Trace::Outcome outcome = Trace{socket_, key, table, packet}.run(name);
      if (outcome.may_accept || (outcome.may_return && !chain.policy_drops)) continue;
      blocking.push_back({family_name(key.first), key.second, name});
    }
  }
  return blocking;
}

std::vector<ChainName> Ruleset::dropping_chains(const Packet& packet) {
  return blocking_chains(packet, packet.out.empty() ? NF_INET_LOCAL_IN : NF_INET_FORWARD,
                         Stage::any);
}

std::optional<ChainName> Ruleset::find_blocking_chain(const Packet& packet, std::uint32_t hook,
                                                      Stage stage) {
  std::vector<ChainName> chains = blocking_chains(packet, hook, stage);
  return chains.empty() ? std::nullopt : std::optional{std::move(chains.front())};
}

std::optional<ChainName> Ruleset::find_default_drop(Family family, std::uint32_t hook) const {
  for (const auto& [key, table] : tables_) {
    if (key.first != NFPROTO_INET && key.first != nft::nf_family(family)) continue;
    for (const auto& [name, chain] : table) {
      if (chain.hook == hook && chain.policy_drops)
        return ChainName{family_name(key.first), key.second, name};
    }
  }
  return std::nullopt;
}

}  // namespace muster::network::firewall
