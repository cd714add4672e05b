// SPDX-License-Identifier: GPL-2.0-only
#include "rules.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdint>
#include <map>
#include <sstream>

#include "run.hpp"
#include "sets.hpp"

namespace muster_ipset {
namespace {

constexpr const char* kMark = " --comment muster-";

struct Rule {
  std::string chain;
  std::string spec;
};
struct Table {
  const char* name;
  std::string chain;                     // muster's own chain
  std::vector<std::string> chain_rules;  // the rules of that chain
  std::vector<Rule> entry_rules;         // inserted at the start of built-in chains
};

/// Returns the desired rules; docs/adr/011 explains them. With `dry_run`, the chains and sets have
/// temporary names.
std::vector<Table> tables(const FamilyRules& wanted, bool dry_run) {
  const auto in_set = [set = " -m set --match-set " + prefix(wanted.v6, dry_run) + "-"](
                          const char* kind, const char* where) { return set + kind + " " + where; };
  const std::string chain_prefix = dry_run ? "MUSTER-TRY-" : "MUSTER-";
  const std::string keep = chain_prefix + "KEEP";
  const std::string refuse = chain_prefix + "REFUSE";
  const std::string balanced = " -m ipvs --ipvs --vdir ORIGINAL --vmethod MASQ";
  const std::string is_new = " -m conntrack --ctstate NEW";
  // The nat table cannot drop, and `filter` sees outgoing packets only after IPVS. A paused VIP is
  // therefore translated to a port of the unused address, at which `filter` drops.
  const std::string pause_port = "65535";
  const std::string pause_endpoint =
      (wanted.v6 ? "[" + wanted.unused_address + "]:" : wanted.unused_address + ":") + pause_port;

  Table nat{.name = "nat", .chain = keep, .chain_rules = {}, .entry_rules = {}};
  nat.chain_rules = {
      in_set("refused", "dst,dst") + " -j DNAT --to-destination " + wanted.unused_address,
      " -p tcp" + in_set("paused", "dst,dst") + " -j DNAT --to-destination " + pause_endpoint,
      " -j ACCEPT"};
  nat.entry_rules = {{"PREROUTING", in_set("addresses", "dst") + " -j " + keep},
                     {"OUTPUT", in_set("addresses", "dst") + " -j " + keep},
                     {"POSTROUTING", balanced + in_set("hairpin", "src,dst") + " -j MASQUERADE"},
                     {"POSTROUTING", balanced + in_set("bridges", "src,dst") + " -j MASQUERADE"}};

  Table filter{.name = "filter", .chain = refuse, .chain_rules = {}, .entry_rules = {}};
  filter.chain_rules = {
      in_set("vips", "dst,dst") + (wanted.accept.empty() ? " -j RETURN" : " -j ACCEPT"),
      " -p tcp --dport " + pause_port + " -m conntrack ! --ctorigdstport " + pause_port +
          " -j DROP",
      " -p tcp -j REJECT --reject-with tcp-reset",
      std::string{" -j REJECT --reject-with "} +
          (wanted.v6 ? "icmp6-port-unreachable" : "icmp-port-unreachable")};
  filter.entry_rules = {{"INPUT", is_new + in_set("addresses", "dst") + " -j " + refuse},
                        {"OUTPUT", is_new + in_set("addresses", "dst") + " -j " + refuse}};
  for (const std::string& match : wanted.accept) {
    filter.entry_rules.push_back(
        {"INPUT", " -m conntrack --ctstate RELATED,ESTABLISHED " + match + " -j ACCEPT"});
    filter.entry_rules.push_back({"FORWARD", " -m conntrack " + match + " -j ACCEPT"});
  }
  return {nat, filter};
}

/// Returns a hash of the desired rules, which is stored in their comments. Comparing tags avoids
/// comparing rule text, which each iptables version prints differently.
std::string tag_of(const std::vector<Table>& tables) {
  std::uint32_t hash = 2166136261U;  // FNV-1a
  const auto add = [&hash](const std::string& text) {
    for (const char c : text + '\n') {
      hash = (hash ^ static_cast<std::uint8_t>(c)) * 16777619U;
    }
  };
  for (const Table& table : tables) {
    for (const std::string& rule : table.chain_rules) add(rule);
    for (const Rule& entry : table.entry_rules) add(entry.chain + entry.spec);
  }
  std::array<char, 8> digits{};
  const auto end = std::to_chars(digits.data(), digits.data() + digits.size(), hash, 16).ptr;
  return "muster-" + std::string{digits.data(), end};
}

/// Inserts `-m comment` as the last match.
std::string with_tag(const std::string& rule, const std::string& tag) {
  const auto target = rule.rfind(" -j ");
  return rule.substr(0, target) + " -m comment --comment " + tag + rule.substr(target);
}

/// The parsed output of iptables-save.
struct Listing {
  std::map<std::string, std::vector<std::string>> rules;  // by `TABLE CHAIN`, without `-A CHAIN`
  std::map<std::string, std::string> policies;  // by `TABLE CHAIN`; `-` for a user-defined chain
};

Listing parse(const std::string& text) {
  Listing found;
  std::istringstream lines{text};
  std::string table;
  for (std::string line; std::getline(lines, line);) {
    if (line.starts_with('*')) table = line.substr(1) + " ";
    const auto end = line.find(' ', 3);
    if (end == std::string::npos) continue;
    if (line.starts_with("-A "))
      found.rules[table + line.substr(3, end - 3)].push_back(line.substr(end));
    if (!line.starts_with(':')) continue;
    const auto name = line.find(' ');
    found.policies[table + line.substr(1, name - 1)] =
        line.substr(name + 1, line.find(' ', name + 1) - name - 1);
  }
  return found;
}

/// Runs the host's default iptables, to avoid mixing the nft and legacy variants. If the default
/// fails, as the nft variant does without nf_tables, this process uses the legacy variant from then
/// on.
class Iptables {
 public:
  explicit Iptables(bool v6) : name_{name(v6)} {}

  std::string list(Listing& found) {
    CommandResult result = run({name_ + "-save"});
    if (result.status > 0 && !name_.ends_with("-legacy")) {
      const CommandResult legacy = run({name_ + "-legacy-save"});
      if (legacy.status == 0) {
        name_ += "-legacy";
        result = legacy;
      }
    }
    if (result.status != 0) return problem("-save", result, {});
    found = parse(result.out);
    return {};
  }
  std::string restore(const std::string& input) const {
    const CommandResult result = run({name_ + "-restore", "-w", "5", "--noflush"}, input);
    return result.status == 0 ? std::string{} : problem("-restore", result, input);
  }

 private:
  std::string problem(const char* suffix, const CommandResult& result,
                      const std::string& input) const {
    std::string text = name_ + suffix + ": ";
    if (result.status == 127) return text + "command not found; install iptables";
    std::string message = result.err;
    std::replace(message.begin(), message.end(), '\n', ' ');
    text += message.substr(0, 400);
    const auto line = message.find("line ");
    if (line == std::string::npos || input.empty()) return text;
    int number = std::atoi(message.c_str() + line + 5);
    std::istringstream lines{input};
    for (std::string item; number > 0 && std::getline(lines, item); --number) {
      if (number == 1 && item != "COMMIT") text += "(" + item + ")";
    }
    return text;
  }

  static std::string& name(bool v6) {
    static std::array<std::string, 2> names{"iptables", "ip6tables"};
    return names.at(v6 ? 1 : 0);
  }

  std::string& name_;
};

/// Returns true if the table's rules are current and first in their chains.
bool is_installed(const Table& table, const Listing& found, const std::string& tag) {
  const std::string start = std::string{table.name} + " ";
  const auto current = [&](const std::string& rule) { return rule.contains(" --comment " + tag); };
  const auto own_chain = found.rules.find(start + table.chain);
  if (own_chain == found.rules.end() || own_chain->second.size() != table.chain_rules.size() ||
      !std::all_of(own_chain->second.begin(), own_chain->second.end(), current)) {
    return false;
  }
  std::map<std::string, std::size_t> wanted;
  for (const Rule& entry : table.entry_rules) ++wanted[start + entry.chain];
  for (const auto& [chain, rules] : found.rules) {
    if (!chain.starts_with(start) || chain == start + table.chain) continue;
    const std::size_t first = wanted[chain];
    const auto tagged = static_cast<std::size_t>(std::count_if(
        rules.begin(), rules.end(), [](const std::string& rule) { return rule.contains(kMark); }));
    if (tagged != first || rules.size() < first ||
        !std::all_of(rules.begin(), rules.begin() + static_cast<std::ptrdiff_t>(first), current)) {
      return false;
    }
  }
  return std::all_of(wanted.begin(), wanted.end(), [&](const auto& item) {
    return item.second == 0 || found.rules.contains(item.first);
  });
}

/// Returns the iptables-restore lines that delete muster's rules outside its own chain.
std::string deletions(const char* table, const std::string& chain, const Listing& found) {
  const std::string start = std::string{table} + " ";
  std::string lines;
  for (const auto& [where, rules] : found.rules) {
    if (!where.starts_with(start) || where == start + chain) continue;
    for (const std::string& rule : rules) {
      if (!rule.contains(kMark)) continue;
      lines += "-D " + where.substr(start.size()) + rule + "\n";
    }
  }
  return lines;
}

std::string insertions(const Table& table, const std::string& tag) {
  std::string lines;
  std::map<std::string, int> at;
  for (const Rule& entry : table.entry_rules) {
    lines += "-I " + entry.chain + " " + std::to_string(++at[entry.chain]) +
             with_tag(entry.spec, tag) + "\n";
  }
  return lines;
}

std::string dropping_chains(const Listing& found, bool v6) {
  std::string lines;
  for (const char* chain : {"INPUT", "FORWARD"}) {
    const std::string name = std::string{"filter "} + chain;
    const auto policy = found.policies.find(name);
    if (policy == found.policies.end() || policy->second != "DROP") continue;
    const auto rules = found.rules.find(name);
    const bool accepts =
        rules != found.rules.end() &&
        std::any_of(rules->second.begin(), rules->second.end(), [](const std::string& rule) {
          return rule.contains(kMark) && rule.ends_with("-j ACCEPT");
        });
    if (accepts) continue;
    lines += std::string{v6 ? "ip6 filter " : "ip filter "} + chain + "\n";
  }
  return lines;
}

}  // namespace

Outcome install(const FamilyRules& wanted) {
  const std::vector<Table> all = tables(wanted, false);
  const std::string tag = tag_of(all);
  Iptables iptables{wanted.v6};
  Listing found;
  Outcome outcome;
  outcome.problem = iptables.list(found);
  if (!outcome.problem.empty()) return outcome;
  outcome.dropping = dropping_chains(found, wanted.v6);
  std::string input;
  for (const Table& table : all) {
    if (is_installed(table, found, tag)) continue;
    input += std::string{"*"} + table.name + "\n:" + table.chain + " - [0:0]\n";
    for (const std::string& rule : table.chain_rules) {
      input += "-A " + table.chain + with_tag(rule, tag) + "\n";
    }
    input += deletions(table.name, table.chain, found) + insertions(table, tag) + "COMMIT\n";
  }
  if (input.empty()) return outcome;
  outcome.problem = iptables.restore(input);
  outcome.changed = outcome.problem.empty();
  return outcome;
}

Outcome check_support(const FamilyRules& wanted) {
  Iptables iptables{wanted.v6};
  Listing found;
  Outcome outcome;
  outcome.problem = iptables.list(found);
  if (!outcome.problem.empty()) return outcome;
  outcome.dropping = dropping_chains(found, wanted.v6);
  std::string input;
  std::string undo;
  for (const Table& table : tables(wanted, true)) {
    const std::string entry_chain = table.chain + "-WAYS";
    input += std::string{"*"} + table.name + "\n:" + table.chain + " - [0:0]\n:" + entry_chain +
             " - [0:0]\n";
    for (const std::string& rule : table.chain_rules) input += "-A " + table.chain + rule + "\n";
    for (const Rule& entry : table.entry_rules) input += "-A " + entry_chain + entry.spec + "\n";
    input += "COMMIT\n";
    undo += std::string{"*"} + table.name + "\n:" + table.chain + " - [0:0]\n:" + entry_chain +
            " - [0:0]\n-X " + entry_chain + "\n-X " + table.chain + "\nCOMMIT\n";
  }
  outcome.problem = iptables.restore(input);
  const std::string undo_error = iptables.restore(undo);
  if (outcome.problem.empty()) outcome.problem = undo_error;
  return outcome;
}

std::string remove(bool v6, std::string& removed) {
  Iptables iptables{v6};
  Listing found;
  std::string problem = iptables.list(found);
  if (!problem.empty()) return problem;
  std::string input;
  std::string names;
  for (const Table& table : tables({.v6 = v6}, false)) {
    const std::string rules = deletions(table.name, table.chain, found);
    if (rules.empty() && !found.policies.contains(std::string{table.name} + " " + table.chain))
      continue;
    input += std::string{"*"} + table.name + "\n:" + table.chain + " - [0:0]\n" + rules + "-X " +
             table.chain + "\nCOMMIT\n";
    names +=
        std::string{v6 ? "ip6tables" : "iptables"} + " rules in the table " + table.name + "\n";
  }
  if (input.empty()) return {};
  problem = iptables.restore(input);
  if (problem.empty()) removed += names;
  return problem;
}

}  // namespace muster_ipset
