#include "cli/trace/packet_queues.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdio>
#include <fstream>
#include <sstream>

namespace muster::cli {
namespace {

/// What stands behind `option`; empty: it is not there.
std::string_view value_behind(std::string_view rule, std::string_view option) {
  const std::size_t at = rule.find(option);
  if (at == std::string_view::npos) return {};
  const std::string_view rest = rule.substr(at + option.size());
  return rest.substr(0, rest.find(' '));
}

/// `50:58`, `3`; without a word it is queue 0.
bool is_heard(std::string_view rule, const std::set<unsigned>& heard) {
  std::string_view range = value_behind(rule, "--queue-balance ");
  if (range.empty()) range = value_behind(rule, "--queue-num ");
  unsigned first = 0;
  const char* const end = range.data() + range.size();
  const char* const next = std::from_chars(range.data(), end, first).ptr;
  unsigned last = first;
  if (next != end && *next == ':') std::from_chars(next + 1, end, last);
  return std::ranges::any_of(heard,
                             [&](unsigned queue) { return queue >= first && queue <= last; });
}

/// What a program prints; empty: it is not there, or fails.
std::string output_of(const char* command) {
  std::string out;
  FILE* const pipe = ::popen(command, "r");
  if (pipe == nullptr) return out;
  std::array<char, 4096> part{};
  while (const std::size_t size = std::fread(part.data(), 1, part.size(), pipe)) {
    out.append(part.data(), size);
  }
  ::pclose(pipe);
  return out;
}

}  // namespace

std::vector<std::string> unheard_rules(std::string_view saved, const std::set<unsigned>& heard) {
  std::vector<std::string> out;
  std::string table;
  std::istringstream lines{std::string{saved}};
  for (std::string line; std::getline(lines, line);) {
    if (line.starts_with('*')) table = line.substr(1);
    const bool queues = line.find("-j NFQUEUE") != std::string::npos;
    // A rule may let packets pass where nobody listens.
    if (!queues || line.find("--queue-bypass") != std::string::npos || is_heard(line, heard)) {
      continue;
    }
    out.push_back("iptables -t " + table + ' ' + line);
  }
  return out;
}

std::vector<std::string> unheard_rules() {
  std::set<unsigned> heard;  // the queue's number is the first word (nfnetlink_queue.c)
  std::ifstream queues{"/proc/net/netfilter/nfnetlink_queue"};
  for (std::string line; std::getline(queues, line);) {
    unsigned queue = 0;
    if (std::istringstream{line} >> queue) heard.insert(queue);
  }
  std::vector<std::string> out;
  for (const char* command : {"iptables-save 2>/dev/null", "iptables-legacy-save 2>/dev/null"}) {
    for (std::string& rule : unheard_rules(output_of(command), heard)) {
      if (std::ranges::find(out, rule) == out.end()) out.push_back(std::move(rule));
    }
  }
  return out;
}

}  // namespace muster::cli
