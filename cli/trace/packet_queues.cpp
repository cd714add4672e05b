#include "cli/trace/packet_queues.hpp"

#include <algorithm>
#include <fstream>
#include <sstream>

#include "base/io/process.hpp"
#include "base/text.hpp"

namespace muster::cli {
namespace {

/// Returns an empty string if the rule does not have the option.
std::string_view option_value(std::string_view rule, std::string_view option) {
  const std::size_t position = rule.find(option);
  if (position == std::string_view::npos) return {};
  const std::string_view rest = rule.substr(position + option.size());
  return rest.substr(0, rest.find(' '));
}

/// A rule selects a range of queues (`50:58`), a single queue, or by default queue 0.
bool has_listener(std::string_view rule, const std::set<unsigned>& active_queues) {
  std::string_view range = option_value(rule, "--queue-balance ");
  if (range.empty()) range = option_value(rule, "--queue-num ");
  const std::vector<std::string_view> bounds = split(range, ":");
  if (bounds.empty()) return active_queues.contains(0);
  const auto queue = active_queues.lower_bound(parse_number<unsigned>(bounds.front()).value_or(0));
  return queue != active_queues.end() && *queue <= parse_number<unsigned>(bounds.back());
}

}  // namespace

std::vector<std::string> orphaned_queue_rules(std::string_view saved_rules,
                                              const std::set<unsigned>& active_queues) {
  std::vector<std::string> rules;
  std::string table_name;
  for (const std::string_view line : split(saved_rules, "\n")) {
    if (line.starts_with('*')) table_name = line.substr(1);
    const bool queues = line.find("-j NFQUEUE") != std::string::npos;
    const bool accepts_without_listener = line.find("--queue-bypass") != std::string::npos;
    if (queues && !accepts_without_listener && !has_listener(line, active_queues)) {
      rules.push_back("iptables -t " + table_name + ' ' + std::string{line});
    }
  }
  return rules;
}

std::vector<std::string> orphaned_queue_rules() {
  std::set<unsigned> active_queues;
  std::ifstream queues{"/proc/net/netfilter/nfnetlink_queue"};
  for (std::string line; std::getline(queues, line);) {
    unsigned queue = 0;  // the first column (nfnetlink_queue.c)
    if (std::istringstream{line} >> queue) active_queues.insert(queue);
  }
  std::vector<std::string> rules;
  for (const char* program : {"iptables-save", "iptables-legacy-save"}) {
    const auto output = run_program({program});
    if (!output) continue;
    for (std::string& rule : orphaned_queue_rules(output->text, active_queues)) {
      if (std::ranges::count(rules, rule) == 0) rules.push_back(std::move(rule));
    }
  }
  return rules;
}

}  // namespace muster::cli
