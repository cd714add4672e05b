#include "base/io/firewall/ruleset.hpp"

#include <algorithm>
#include <cerrno>
#include <netinet/in.h>  // must precede the kernel's headers
#include <string_view>

#include <linux/netfilter.h>

#include "base/io/nft/fields.hpp"
#include "base/io/nft/table_writer.hpp"
#include "base/io/nft/tables.hpp"

namespace muster::firewall {
namespace {

constexpr std::size_t kMaxRulesPerTable = 200'000;
constexpr std::int32_t kConntrackPriority = -200;
/// All NAT chains of a hook run at this priority. Their declared priorities only order them.
constexpr std::int32_t kNatHookPriority = -100;
constexpr std::int32_t kVipNatPriority = -110;

std::string family_name(std::uint8_t family) {
  if (family == NFPROTO_INET) return "inet";
  return family == NFPROTO_IPV4 ? "ip" : "ip6";
}

bool has_family(const TableKey& table, const Packet& packet) {
  return table.first == NFPROTO_INET || table.first == nft::nf_family(packet.source.family());
}

Packet untranslated(Packet packet) {
  if (!packet.before_dnat || packet.is_response) return packet;
  packet.destination = packet.before_dnat->address;
  packet.port = packet.before_dnat->port.number();
  packet.before_dnat.reset();
  return packet;
}

}  // namespace

std::optional<std::string> ChainName::fix_in_owner(
    const std::vector<std::string>& firewalld_options) const {
  // A reload of firewalld deletes foreign rules, even if it does not own its table.
  if (table == "firewalld" && !firewalld_options.empty()) {
    std::string commands = "run: ";
    for (const std::string& options : firewalld_options) {
      commands += "firewall-cmd --permanent " + options + " && ";
    }
    return commands + "firewall-cmd --reload";
  }
  if (!is_owned) return std::nullopt;
  return "allow this traffic in the program that owns that table";
}

/// Follows one packet through one table, along every branch that it might take.
class Ruleset::Trace {
 public:
  struct Outcome {
    bool may_accept = false;
    bool may_return = false;  // to the calling chain, or to the policy
  };
  /// The actions that count as a drop.
  struct Harmful {
    bool untracking = false;
    bool translation = false;
  };

  Trace(netlink::Socket& socket, const TableKey& key, Table& table, Packet packet, Harmful harmful)
      : socket_{socket}, key_{key}, table_{table}, packet_{std::move(packet)}, harmful_{harmful} {
    if (!table_.rules) load_rules();
  }

  /// Evaluates each chain only once. The kernel limits the depth of jumps to 16.
  Outcome run(const std::string& chain) {
    const auto [cached, is_new] = outcomes_.try_emplace(chain, Outcome{.may_accept = true});
    if (is_new && table_.rules->contains(chain)) cached->second = run_rules(chain);
    return cached->second;
  }

  /// Returns true if run() has passed the packet to this chain, which certainly drops it.
  bool was_dropped_in(const std::string& chain) const {
    const auto found = outcomes_.find(chain);
    return found != outcomes_.end() && !found->second.may_accept && !found->second.may_return;
  }

 private:
  /// Leaves no entry for any chain if it fails, so that each of them may accept.
  void load_rules() {
    auto& rules = table_.rules.emplace();
    std::size_t count = 0;
    const auto restart = [&] {
      count = 0;
      for (const auto& [name, chain] : table_.chains) rules[name].clear();
    };
    const auto done = read_rules(socket_, key_, {}, restart, [&](const Rule& rule) {
      if (++count > kMaxRulesPerTable) return;
      rules[rule.chain()].emplace_back(rule.attributes.begin(), rule.attributes.end());
    });
    if (!done || count > kMaxRulesPerTable) rules.clear();
  }

  Outcome follow(const Verdict& verdict) {
    using Kind = Verdict::Kind;
    if (verdict.kind == Kind::jump || verdict.kind == Kind::go_to) return run(verdict.chain);
    if (verdict.kind == Kind::translate) return {.may_accept = !harmful_.translation};
    return {verdict.kind == Kind::accept || verdict.kind == Kind::unknown,
            verdict.kind == Kind::leave_chain};
  }

  Outcome run_rules(const std::string& chain) {
    const SetLookup lookup = [this](std::string_view set, netlink::Bytes key) {
      return find_element(set, key);
    };
    Outcome outcome;
    for (const std::vector<std::uint8_t>& rule : table_.rules->at(chain)) {
      const RuleResult result = evaluate_rule({rule}, packet_, lookup);
      if (result.untracks && harmful_.untracking) return outcome;
      if (result.match == Match::no || result.verdict.kind == Verdict::Kind::next_rule) continue;
      const Outcome step = follow(result.verdict);
      if (step.may_accept) return step;
      if (result.verdict.kind == Verdict::Kind::jump && step.may_return) continue;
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

  /// Requests the element with this key, or the catch-all element (`*`) if the key is empty.
  Result<Verdict> request_element(std::string_view set, netlink::Bytes key) {
    netlink::Writer out;
    nft::begin(out, NFT_MSG_GETSETELEM, NLM_F_ACK, socket_.next_sequence(), key_.first);
    out.text(NFTA_SET_ELEM_LIST_TABLE, key_.second);
    out.text(NFTA_SET_ELEM_LIST_SET, set);
    out.nest(NFTA_SET_ELEM_LIST_ELEMENTS, [&] {
      out.nest(NFTA_LIST_ELEM, [&] {
        if (key.empty()) return out.u32_be(NFTA_SET_ELEM_FLAGS, NFT_SET_ELEM_CATCHALL);
        out.nest(NFTA_SET_ELEM_KEY, [&] { out.attribute(NFTA_DATA_VALUE, key); });
      });
    });
    out.end();
    Verdict verdict;
    const auto done = socket_.request(out.bytes(), [&verdict](const netlink::Message& message) {
      nft::each_element(message, [&verdict](netlink::Bytes element) {
        verdict = decode_verdict(netlink::find(element, NFTA_SET_ELEM_DATA).value);
      });
    });
    if (!done) return done.error();
    return verdict;
  }

  /// Lets the kernel do the lookup, which covers intervals and concatenations.
  RuleResult find_element(std::string_view set, netlink::Bytes key) {
    const auto size = key_size(set);
    if (!size || *size > key.size()) return {Match::maybe};
    const auto found = request_element(set, key.first(*size));
    if (found) return {Match::yes, *found};
    if (found.error().value() != ENOENT) return {Match::maybe};
    // Kernels before Linux 5.13 have no catch-all elements, and reject the request.
    const auto fallback = request_element(set, {});
    return fallback ? RuleResult{Match::yes, *fallback} : RuleResult{Match::no};
  }

  netlink::Socket& socket_;
  const TableKey& key_;
  Table& table_;
  const Packet packet_;
  const Harmful harmful_;
  std::map<std::string, Outcome> outcomes_;
};

Result<Ruleset> Ruleset::read() {
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  auto chains = socket ? read_chains(*socket) : socket.error();
  if (!chains) return chains.error();
  const auto all_flags = read_table_flags(*socket);
  if (!all_flags) return all_flags.error();
  Ruleset ruleset{*std::move(socket)};
  for (const auto& [key, flags] : *all_flags) {
    const auto table = chains->find(key);
    if (table == chains->end() || (flags & NFT_TABLE_F_DORMANT) != 0) continue;
    ruleset.tables_.emplace(key, Table{std::move(table->second), (flags & NFT_TABLE_F_OWNER) != 0});
  }
  return ruleset;
}

std::vector<ChainName> Ruleset::blocking_chains(const Packet& packet, std::uint32_t hook) {
  std::vector<ChainName> blocking = trace_hook(packet, hook);
  if (blocking.empty() || packet.before_dnat || !bypasses_conntrack(packet)) return blocking;
  // In a separate conntrack zone, the state is still new. A chain must therefore drop both states.
  Packet untracked = packet;
  untracked.is_untracked = true;
  const std::vector<ChainName> certain = trace_hook(untracked, hook);
  std::erase_if(blocking,
                [&](const ChainName& chain) { return !std::ranges::contains(certain, chain); });
  return blocking;
}

/// Returns true if a chain before conntrack untracks the packet, moves it to a zone, or drops it.
bool Ruleset::bypasses_conntrack(Packet packet) {
  const std::uint32_t hook = packet.in.empty() ? NF_INET_LOCAL_OUT : NF_INET_PRE_ROUTING;
  if (hook == NF_INET_PRE_ROUTING) packet.out.clear();
  for (auto& [key, table] : tables_) {
    for (const auto& [name, chain] : table.chains) {
      if (chain.hook != hook || chain.priority >= kConntrackPriority || !has_family(key, packet))
        continue;
      const auto outcome = Trace{socket_, key, table, packet, {.untracking = true}}.run(name);
      if (!outcome.may_accept && !outcome.may_return) return true;
    }
  }
  return false;
}

std::vector<ChainName> Ruleset::trace_hook(const Packet& packet, std::uint32_t hook) {
  // Conntrack and DNAT process a packet on the first hook that it passes.
  const bool is_entry =
      hook == NF_INET_LOCAL_OUT || (hook == NF_INET_PRE_ROUTING && packet.in != "lo");
  std::vector<ChainName> blocking;
  for (auto& [key, table] : tables_) {
    for (const auto& [name, chain] : table.chains) {
      if (chain.hook != hook || !has_family(key, packet)) continue;
      const bool is_nat = chain.type == "nat";
      const bool is_early =
          is_entry && chain.priority < (is_nat ? kVipNatPriority : kNatHookPriority);
      // Only the first matching NAT chain applies to a connection.
      if (is_nat && (packet.is_response || !(packet.before_dnat ? is_early : is_entry))) continue;
      const bool needs_conntrack =
          packet.before_dnat && is_entry && chain.priority < kConntrackPriority;
      Trace trace{socket_, key, table, is_early ? untranslated(packet) : packet,
                  Trace::Harmful{needs_conntrack, is_nat}};
      const Trace::Outcome outcome = trace.run(name);
      if (outcome.may_accept || (outcome.may_return && !chain.policy_drops)) continue;
      blocking.push_back({family_name(key.first), key.second,
                          trace.was_dropped_in(kDockerUserChain) ? kDockerUserChain : name, is_nat,
                          table.is_owned});
    }
  }
  return blocking;
}

bool Ruleset::may_translate_source(const Packet& packet) {
  for (auto& [key, table] : tables_) {
    for (const auto& [name, chain] : table.chains) {
      if (chain.hook == NF_INET_POST_ROUTING && chain.type == "nat" && has_family(key, packet) &&
          Trace{socket_, key, table, packet, {}}.run(name).may_accept) {
        return true;
      }
    }
  }
  return has_legacy_nat();
}

}  // namespace muster::firewall
