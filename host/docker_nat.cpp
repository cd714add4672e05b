#include "host/docker_nat.hpp"

#include <algorithm>
#include <netinet/in.h>  // must precede the kernel's headers
#include <unistd.h>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nf_tables_compat.h>
#include <linux/netfilter/nfnetlink.h>

#include "base/io/nft/table_names.hpp"
#include "base/io/nft/tables.hpp"
#include "base/io/state_file.hpp"
#include "network/io/firewall/firewall_trace.hpp"

namespace muster::host {
namespace {

using network::firewall::Match;
using network::firewall::Packet;
using network::firewall::RuleResult;
using VerdictKind = network::firewall::Verdict::Kind;

constexpr std::string_view kDockerNftablesTable = "docker-bridges";

/// Any set may contain the packet.
RuleResult evaluate_without_sets(netlink::Bytes rule, const Packet& packet) {
  return network::firewall::evaluate_rule(
      rule, packet, [](std::string_view, netlink::Bytes) { return RuleResult{Match::maybe}; });
}

bool translates_source(netlink::Bytes rule) {
  netlink::Attributes list{rule};
  while (const auto expression = list.next()) {
    std::string_view name = netlink::find(expression->value, NFTA_EXPR_NAME).text();
    if (name == "target") {
      const netlink::Bytes data = netlink::find(expression->value, NFTA_EXPR_DATA).value;
      name = netlink::find(data, NFTA_TARGET_NAME).text();
    }
    for (const char* const known : {"masq", "nat", "MASQUERADE", "SNAT", "NETMAP"}) {
      if (name == known) return true;
    }
  }
  return false;
}

}  // namespace

bool has_legacy_nat() {
  if (const auto names = read_text("/proc/net/ip_tables_names")) {
    return names->find("nat\n") != std::string::npos;
  }
  // Only root can read that file. The kernel loads this module when the table is first used.
  return ::access("/sys/module/iptable_nat", F_OK) == 0;
}

std::optional<SourceNatRules> SourceNatRules::read() {
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  if (!socket || has_legacy_nat()) return std::nullopt;
  SourceNatRules snapshot;
  bool has_nftables_backend = false;
  const auto add_chain = [&](const netlink::Message& message) {
    const auto header = message.fixed<nfgenmsg>();
    if (!header) return;
    const std::uint8_t family = header->nfgen_family;
    const netlink::Bytes chain = message.attributes(sizeof(nfgenmsg));
    const std::string table{netlink::find(chain, NFTA_CHAIN_TABLE).text()};
    if ((family != NFPROTO_IPV4 && family != NFPROTO_INET) || nft::is_muster_table(table)) return;
    if (table == kDockerNftablesTable) has_nftables_backend = true;
    const std::string name{netlink::find(chain, NFTA_CHAIN_NAME).text()};
    if (name.starts_with("DOCKER")) snapshot.tables_.try_emplace({family, table});
    const netlink::Bytes hook = netlink::find(chain, NFTA_CHAIN_HOOK).value;
    if (netlink::find(chain, NFTA_CHAIN_TYPE).text() == "nat" &&
        netlink::find(hook, NFTA_HOOK_HOOKNUM).u32_be() == NF_INET_POST_ROUTING) {
      snapshot.tables_[{family, table}].nat_chains.push_back(name);
    }
  };
  if (!nft::read_objects(*socket, NFPROTO_UNSPEC, NFT_MSG_GETCHAIN, {}, {}, add_chain) ||
      has_nftables_backend) {
    return std::nullopt;
  }
  std::size_t count = 0;
  for (auto& entry : snapshot.tables_) {
    const auto add_rule = [&](const netlink::Message& message) {
      if (++count > network::firewall::kMaxTracedRules) return;
      const netlink::Bytes rule = message.attributes(sizeof(nfgenmsg));
      const netlink::Bytes expressions = netlink::find(rule, NFTA_RULE_EXPRESSIONS).value;
      const std::string chain{netlink::find(rule, NFTA_RULE_CHAIN).text()};
      entry.second.rules[chain].emplace_back(expressions.begin(), expressions.end());
    };
    const auto& [family, name] = entry.first;
    if (!nft::read_objects(*socket, family, NFT_MSG_GETRULE, name, {}, add_rule) ||
        count > network::firewall::kMaxTracedRules) {
      return std::nullopt;
    }
  }
  return snapshot;
}

bool SourceNatRules::chain_handles(const Table& table, const std::string& chain,
                                   const Packet& packet, std::set<std::string>& visited) {
  const auto rules = table.rules.find(chain);
  if (rules == table.rules.end() || !visited.insert(chain).second) return false;
  for (const Rule& rule : rules->second) {
    const RuleResult result = evaluate_without_sets(rule, packet);
    if (result.match == Match::no) continue;
    const VerdictKind kind = result.verdict.kind;
    if (kind == VerdictKind::accept || translates_source(rule)) return true;
    // The kernel limits the depth of jumps to 16.
    if ((kind == VerdictKind::jump || kind == VerdictKind::go_to) &&
        chain_handles(table, result.verdict.chain, packet, visited)) {
      return true;
    }
  }
  return false;
}

bool SourceNatRules::handles(const Packet& packet) const {
  for (const auto& [key, table] : tables_) {
    std::set<std::string> visited;
    for (const std::string& chain : table.nat_chains) {
      if (chain_handles(table, chain, packet, visited)) return true;
    }
  }
  return false;
}

bool SourceNatRules::is_dropped_by_docker(const Packet& packet) const {
  const auto filter = tables_.find({NFPROTO_IPV4, "filter"});
  if (filter == tables_.end()) return false;
  const auto drops = [&packet](const Rule& rule) {
    const RuleResult result = evaluate_without_sets(rule, packet);
    return result.match == Match::yes && result.verdict.kind == VerdictKind::drop;
  };
  // The name of the chain depends on Docker's version.
  return std::ranges::any_of(filter->second.rules, [&drops](const auto& chain) {
    return (chain.first == "DOCKER-ISOLATION-STAGE-1" || chain.first == "DOCKER-INTERNAL") &&
           std::ranges::any_of(chain.second, drops);
  });
}

}  // namespace muster::host
