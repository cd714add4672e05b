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
  std::string what;
};
struct Table {
  const char* name;
  std::string chain;               // our own
  std::vector<std::string> steps;  // in it
  std::vector<Rule> ways;          // to it, in others' chains; each is to be the first
};

/// README.md of lb and docs/adr/011 say what they are for. `only_try`: in chains that nobody jumps
/// to.
std::vector<Table> tables(const Wanted& wanted, bool only_try) {
  const auto in = [set = " -m set --match-set " + prefix(wanted.v6, only_try) + "-"](
                      const char* kind, const char* where) { return set + kind + " " + where; };
  const std::string own = only_try ? "MUSTER-TRY-" : "MUSTER-";
  const std::string keep = own + "KEEP";
  const std::string refuse = own + "REFUSE";
  const std::string balanced = " -m ipvs --ipvs --vdir ORIGINAL --vmethod MASQ";
  const std::string opened = " -m conntrack --ctstate NEW";

  Table nat{.name = "nat", .chain = keep, .steps = {}, .ways = {}};
  nat.steps = {in("refused", "dst,dst") + " -j DNAT --to-destination " + wanted.nobody,
               " -j ACCEPT"};
  nat.ways = {{"PREROUTING", in("addresses", "dst") + " -j " + keep},
              {"OUTPUT", in("addresses", "dst") + " -j " + keep},
              {"POSTROUTING", balanced + in("hairpin", "src,dst") + " -j MASQUERADE"},
              {"POSTROUTING", balanced + in("bridges", "src,dst") + " -j MASQUERADE"}};

  Table filter{.name = "filter", .chain = refuse, .steps = {}, .ways = {}};
  filter.steps = {in("vips", "dst,dst") + (wanted.accept.empty() ? " -j RETURN" : " -j ACCEPT"),
                  " -p tcp -j REJECT --reject-with tcp-reset",
                  std::string{" -j REJECT --reject-with "} +
                      (wanted.v6 ? "icmp6-port-unreachable" : "icmp-port-unreachable")};
  filter.ways = {{"INPUT", opened + in("addresses", "dst") + " -j " + refuse},
                 {"OUTPUT", opened + in("addresses", "dst") + " -j " + refuse}};
  for (const std::string& match : wanted.accept) {
    filter.ways.push_back(
        {"INPUT", " -m conntrack --ctstate RELATED,ESTABLISHED " + match + " -j ACCEPT"});
    filter.ways.push_back({"FORWARD", " -m conntrack " + match + " -j ACCEPT"});
  }
  return {nat, filter};
}

/// Says of a rule which text it is of: what is there need not be compared word by word, which each
/// version of iptables prints its own way.
std::string tag_of(const std::vector<Table>& tables) {
  std::uint32_t hash = 2166136261U;  // FNV-1a
  const auto add = [&hash](const std::string& text) {
    for (const char c : text + '\n') {
      hash = (hash ^ static_cast<std::uint8_t>(c)) * 16777619U;
    }
  };
  for (const Table& table : tables) {
    for (const std::string& step : table.steps) add(step);
    for (const Rule& way : table.ways) add(way.chain + way.what);
  }
  std::array<char, 8> digits{};
  const auto end = std::to_chars(digits.data(), digits.data() + digits.size(), hash, 16).ptr;
  return "muster-" + std::string{digits.data(), end};
}

/// `-m comment` comes last of the matches.
std::string with_tag(const std::string& rule, const std::string& tag) {
  const auto target = rule.rfind(" -j ");
  return rule.substr(0, target) + " -m comment --comment " + tag + rule.substr(target);
}

/// What iptables-save lists.
struct Listing {
  std::map<std::string, std::vector<std::string>> rules;  // by `TABLE CHAIN`, without `-A CHAIN`
  std::map<std::string, std::string> policies;            // of chains; `-`: one that somebody made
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

/// The host's own iptables, so that its two kinds are not mixed. Where that is the one for
/// nf_tables, which the kernel does not have, nobody uses it, and the other one serves: from then
/// on, in this process, without another try.
class Program {
 public:
  explicit Program(bool v6) : name_{name(v6)} {}

  std::string list(Listing& found) {
    Done done = run({name_ + "-save"});
    if (done.status > 0 && !name_.ends_with("-legacy")) {
      const Done legacy = run({name_ + "-legacy-save"});
      if (legacy.status == 0) {
        name_ += "-legacy";
        done = legacy;
      }
    }
    if (done.status != 0) return problem("-save", done, {});
    found = parse(done.out);
    return {};
  }
  std::string restore(const std::string& input) const {
    const Done done = run({name_ + "-restore", "-w", "5", "--noflush"}, input);
    return done.status == 0 ? std::string{} : problem("-restore", done, input);
  }

 private:
  std::string problem(const char* what, const Done& done, const std::string& input) const {
    std::string text = name_ + what + ": ";
    if (done.status == 127) return text + "command not found; install iptables";
    std::string said = done.err;
    std::replace(said.begin(), said.end(), '\n', ' ');
    text += said.substr(0, 400);
    const auto line = said.find("line ");
    if (line == std::string::npos || input.empty()) return text;
    int number = std::atoi(said.c_str() + line + 5);
    std::istringstream lines{input};
    for (std::string one; number > 0 && std::getline(lines, one); --number) {
      if (number == 1 && one != "COMMIT") text += "(" + one + ")";
    }
    return text;
  }

  static std::string& name(bool v6) {
    static std::array<std::string, 2> names{"iptables", "ip6tables"};
    return names.at(v6 ? 1 : 0);
  }

  std::string& name_;
};

/// Whether a table is as put() leaves it.
bool is_there(const Table& table, const Listing& found, const std::string& tag) {
  const std::string start = std::string{table.name} + " ";
  const auto current = [&](const std::string& rule) {
    return rule.find(" --comment " + tag) != std::string::npos;
  };
  const auto own = found.rules.find(start + table.chain);
  if (own == found.rules.end() || own->second.size() != table.steps.size() ||
      !std::all_of(own->second.begin(), own->second.end(), current)) {
    return false;
  }
  std::map<std::string, std::size_t> wanted;
  for (const Rule& way : table.ways) ++wanted[start + way.chain];
  for (const auto& [chain, rules] : found.rules) {
    if (!chain.starts_with(start) || chain == start + table.chain) continue;
    const std::size_t first = wanted[chain];
    const auto ours = static_cast<std::size_t>(std::count_if(
        rules.begin(), rules.end(),
        [](const std::string& rule) { return rule.find(kMark) != std::string::npos; }));
    if (ours != first || rules.size() < first ||
        !std::all_of(rules.begin(), rules.begin() + static_cast<std::ptrdiff_t>(first), current)) {
      return false;
    }
  }
  return std::all_of(wanted.begin(), wanted.end(), [&](const auto& one) {
    return one.second == 0 || found.rules.contains(one.first);
  });
}

/// The lines that delete our rules in others' chains of a table.
std::string deletions(const char* table, const std::string& chain, const Listing& found) {
  const std::string start = std::string{table} + " ";
  std::string lines;
  for (const auto& [where, rules] : found.rules) {
    if (!where.starts_with(start) || where == start + chain) continue;
    for (const std::string& rule : rules) {
      if (rule.find(kMark) == std::string::npos) continue;
      lines += "-D " + where.substr(start.size()) + rule + "\n";
    }
  }
  return lines;
}

std::string insertions(const Table& table, const std::string& tag) {
  std::string lines;
  std::map<std::string, int> at;
  for (const Rule& way : table.ways) {
    lines +=
        "-I " + way.chain + " " + std::to_string(++at[way.chain]) + with_tag(way.what, tag) + "\n";
  }
  return lines;
}

std::string dropping(const Listing& found, bool v6) {
  std::string lines;
  for (const char* chain : {"INPUT", "FORWARD"}) {
    const std::string name = std::string{"filter "} + chain;
    const auto policy = found.policies.find(name);
    if (policy == found.policies.end() || policy->second != "DROP") continue;
    const auto rules = found.rules.find(name);
    const bool accepts =
        rules != found.rules.end() &&
        std::any_of(rules->second.begin(), rules->second.end(), [](const std::string& rule) {
          return rule.find(kMark) != std::string::npos && rule.ends_with("-j ACCEPT");
        });
    if (accepts) continue;
    lines += std::string{v6 ? "ip6 filter " : "ip filter "} + chain + "\n";
  }
  return lines;
}

}  // namespace

Outcome put(const Wanted& wanted) {
  const std::vector<Table> all = tables(wanted, false);
  const std::string tag = tag_of(all);
  Program program{wanted.v6};
  Listing found;
  Outcome outcome;
  outcome.problem = program.list(found);
  if (!outcome.problem.empty()) return outcome;
  outcome.dropping = dropping(found, wanted.v6);
  std::string input;
  for (const Table& table : all) {
    if (is_there(table, found, tag)) continue;
    input += std::string{"*"} + table.name + "\n:" + table.chain + " - [0:0]\n";
    for (const std::string& step : table.steps) {
      input += "-A " + table.chain + with_tag(step, tag) + "\n";
    }
    input += deletions(table.name, table.chain, found) + insertions(table, tag) + "COMMIT\n";
  }
  if (input.empty()) return outcome;
  outcome.problem = program.restore(input);
  outcome.changed = outcome.problem.empty();
  return outcome;
}

Outcome try_out(const Wanted& wanted) {
  Program program{wanted.v6};
  Listing found;
  Outcome outcome;
  outcome.problem = program.list(found);
  if (!outcome.problem.empty()) return outcome;
  outcome.dropping = dropping(found, wanted.v6);
  std::string input;
  std::string undo;
  for (const Table& table : tables(wanted, true)) {
    const std::string ways = table.chain + "-WAYS";
    input +=
        std::string{"*"} + table.name + "\n:" + table.chain + " - [0:0]\n:" + ways + " - [0:0]\n";
    for (const std::string& step : table.steps) input += "-A " + table.chain + step + "\n";
    for (const Rule& way : table.ways) input += "-A " + ways + way.what + "\n";
    input += "COMMIT\n";
    undo += std::string{"*"} + table.name + "\n:" + table.chain + " - [0:0]\n:" + ways +
            " - [0:0]\n-X " + ways + "\n-X " + table.chain + "\nCOMMIT\n";
  }
  outcome.problem = program.restore(input);
  const std::string left = program.restore(undo);
  if (outcome.problem.empty()) outcome.problem = left;
  return outcome;
}

std::string remove(bool v6, std::string& removed) {
  Program program{v6};
  Listing found;
  std::string problem = program.list(found);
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
  problem = program.restore(input);
  if (problem.empty()) removed += names;
  return problem;
}

}  // namespace muster_ipset
