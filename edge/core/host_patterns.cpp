#include "edge/core/host_patterns.hpp"

#include <algorithm>
#include <array>
#include <iterator>

#include "base/text.hpp"
#include "edge/core/label_syntax.hpp"

namespace muster::edge {
namespace {

using HostList = std::optional<std::vector<std::string>>;

struct HostLevels {
  bool domain = false;
  bool one_level = false;
  bool deeper = false;
};

struct RegexPrefix {
  std::string_view text;  // without backslashes
  HostLevels levels;
};
constexpr auto kRegexPrefixes = std::to_array<RegexPrefix>({{"(.*.)?", {true, true, true}},
                                                            {"(.+.)?", {true, true, true}},
                                                            {"([^.]+.)?", {true, true, false}},
                                                            {"[^.]+.", {false, true, false}},
                                                            {"[^.]*.", {false, true, false}},
                                                            {".*.", {false, true, true}},
                                                            {".+.", {false, true, true}},
                                                            {".*", {true, true, true}},
                                                            {".", {false, true, true}}});

struct HostFetch {
  std::string_view name;
  std::string_view match;
};
constexpr auto kHostFetches = std::to_array<HostFetch>({{"hdr(host)", "str"},
                                                        {"req.hdr(host)", "str"},
                                                        {"ssl_fc_sni", "str"},
                                                        {"req_ssl_sni", "str"},
                                                        {"hdr_end(host)", "end"},
                                                        {"ssl_fc_sni_end", "end"},
                                                        {"hdr_reg(host)", "reg"},
                                                        {"ssl_fc_sni_reg", "reg"}});

HostList expand_levels(std::string_view domain, HostLevels levels) {
  const std::string name = ascii_lower(domain);
  if (name != kHostPlaceholder && (!is_host(name) || name.starts_with('*'))) return std::nullopt;
  std::vector<std::string> hosts;
  if (levels.domain) hosts.push_back(name);
  if (levels.one_level) hosts.push_back("*." + name);
  if (levels.deeper) hosts.push_back("**." + name);
  return hosts;
}

HostList hosts_of_value(std::string_view match, std::string_view value) {
  if (match == "reg") return hosts_of_regex(value);
  if (match == "str") return expand_levels(value, {true, false, false});
  if (match != "end") return std::nullopt;
  const bool subdomains_only = value.starts_with('.');
  return expand_levels(value.substr(subdomains_only ? 1 : 0), {!subdomains_only, true, true});
}

}  // namespace

std::vector<std::string> matching_hosts(std::string_view name) {
  std::vector<std::string> hosts{std::string{name}};
  for (std::size_t depth = 1; depth <= kMaxSubdomainDepth; ++depth) {
    const std::size_t dot = name.find('.');
    if (dot == std::string_view::npos) break;
    name.remove_prefix(dot + 1);
    hosts.push_back((depth == 1 ? "*." : "**.") + std::string{name});
  }
  hosts.emplace_back(kAnyHost);
  return hosts;
}

HostList hosts_of_regex(std::string_view regex) {
  std::string unescaped{regex};
  std::erase(unescaped, '\\');
  std::string_view rest = unescaped;
  const bool anchored = rest.starts_with('^');
  if (anchored) rest.remove_prefix(1);
  if (rest.ends_with('$')) rest.remove_suffix(1);
  for (const std::string_view port : {"(:[0-9]+)?", "(:d+)?", "(:.*)?"}) {
    if (rest.ends_with(port)) rest.remove_suffix(port.size());
  }
  for (const RegexPrefix& prefix : kRegexPrefixes) {
    if (rest.starts_with(prefix.text)) {
      return expand_levels(rest.substr(prefix.text.size()), prefix.levels);
    }
  }
  return expand_levels(rest, {true, !anchored, !anchored});
}

HostList hosts_of_test(std::span<const std::string> test) {
  if (test.empty()) return std::nullopt;
  const auto* const fetch = std::ranges::find(kHostFetches, ascii_lower(test[0]), &HostFetch::name);
  if (fetch == kHostFetches.end()) return std::nullopt;
  std::string_view match = fetch->match;
  std::vector<std::string> hosts;
  for (std::size_t i = 1; i < test.size(); ++i) {
    if (test[i] == "-i") continue;
    if (test[i] == "-m" && i + 1 < test.size()) {
      match = test[++i];
      continue;
    }
    auto found = test[i].starts_with('-') ? std::nullopt : hosts_of_value(match, test[i]);
    if (!found) return std::nullopt;
    std::ranges::move(*found, std::back_inserter(hosts));
  }
  if (hosts.empty()) return std::nullopt;
  return hosts;
}

}  // namespace muster::edge
