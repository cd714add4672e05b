#include "network/core/container_dns.hpp"

#include <algorithm>

namespace muster::network {
namespace {

constexpr std::size_t kMaxWordLength = 254;  // a domain name with its trailing dot
constexpr std::size_t kUsedServers = 3;      // MAXNS: resolvers ignore further servers

bool is_resolver_word(std::string_view word) {
  return !word.empty() && word.size() <= kMaxWordLength &&
         std::ranges::all_of(word, [](char c) { return c > ' ' && c < '\x7f'; });
}

/// Splits a line at white space, up to the start of a comment.
std::vector<std::string_view> split_words(std::string_view line) {
  constexpr std::string_view kBlank = " \t\r";
  line = line.substr(0, line.find_first_of("#;"));
  std::vector<std::string_view> words;
  for (std::size_t start = line.find_first_not_of(kBlank); start != std::string_view::npos;) {
    const std::size_t end = line.find_first_of(kBlank, start);
    words.push_back(line.substr(start, end - start));
    start = line.find_first_not_of(kBlank, end);
  }
  return words;
}

void append_words(const std::vector<std::string_view>& line, std::vector<std::string>& out) {
  for (std::size_t i = 1; i < line.size() && out.size() < kMaxResolverWords; ++i) {
    // systemd-resolved writes `search .` for an empty list.
    if (is_resolver_word(line[i]) && line[i] != ".") out.emplace_back(line[i]);
  }
}

/// Adapts the node's options so that the first server is preferred and its failure is brief.
std::vector<std::string> failover_options(std::vector<std::string> options) {
  std::erase(options, "rotate");
  for (const std::string_view fallback : {"timeout:1", "attempts:3"}) {
    const std::string_view key = fallback.substr(0, fallback.find(':') + 1);
    const auto has_key = [key](const std::string& option) { return option.starts_with(key); };
    if (std::ranges::none_of(options, has_key)) options.emplace_back(fallback);
  }
  return options;
}

std::vector<IpAddress> default_servers(const NodeNetwork& network, const DnsSettings& host) {
  if (!network.name_server) return {};
  if (network.second_name_server) return {*network.name_server, *network.second_name_server};
  std::vector<IpAddress> servers{*network.name_server};
  for (const IpAddress& server : host.servers) {
    const bool routable = server.is_v4() || network.subnet6.has_value();
    const bool listed = std::ranges::find(servers, server) != servers.end();
    if (routable && !listed && servers.size() < kUsedServers) servers.push_back(server);
  }
  return servers;
}

}  // namespace

std::vector<std::string> decode_resolver_words(JsonFields& fields, std::string_view key) {
  std::vector<std::string> words;
  for (const json::value& value : fields.optional_list(key, kMaxResolverWords)) {
    if (value.is_string() && is_resolver_word(value.get_string())) {
      words.emplace_back(value.get_string());
    } else {
      fields.fail(key, "a list of non-empty ASCII strings without spaces");
    }
  }
  return words;
}

DnsSettings parse_resolver_file(std::string_view text) {
  DnsSettings out;
  while (!text.empty()) {
    const std::size_t end = std::min(text.find('\n'), text.size());
    const std::vector<std::string_view> line = split_words(text.substr(0, end));
    text.remove_prefix(std::min(end + 1, text.size()));
    if (line.size() < 2) continue;
    if (line[0] == "nameserver") {
      const auto server = IpAddress::parse(line[1]);
      if (server && out.servers.size() < kMaxResolverWords) out.servers.push_back(*server);
    } else if (line[0] == "search" || line[0] == "domain") {
      out.search.clear();
      append_words(line, out.search);
    } else if (line[0] == "options") {
      append_words(line, out.options);
    }
  }
  return out;
}

DnsSettings container_dns(const NodeNetwork& network, const DnsSettings& requested,
                          const DnsSettings& host) {
  DnsSettings out = requested;
  if (out.servers.empty()) out.servers = default_servers(network, host);
  const bool has_search = !out.search.empty() || !out.domain.empty();
  if (!has_search && network.dns_search) out.search = *network.dns_search;
  // Without a server, the runtime builds resolv.conf from its own defaults.
  if (out.servers.empty()) return out;
  if (!has_search && !network.dns_search) out.search = host.search;
  if (out.options.empty()) {
    out.options = requested.servers.empty() ? failover_options(host.options) : host.options;
  }
  return out;
}

}  // namespace muster::network
