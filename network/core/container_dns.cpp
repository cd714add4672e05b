#include "network/core/container_dns.hpp"

#include <algorithm>

#include "base/resolv_conf.hpp"

namespace muster::network {
namespace {

constexpr std::size_t kMaxWordLength = 254;  // a domain name with its trailing dot
constexpr std::size_t kUsedServers = 3;      // MAXNS: resolvers ignore further servers

bool is_resolver_word(std::string_view word) {
  return !word.empty() && word.size() <= kMaxWordLength &&
         std::ranges::all_of(word, [](char c) { return c > ' ' && c < '\x7f'; });
}

/// Omits invalid words, and the `.` that systemd-resolved writes for an empty search list.
std::vector<std::string> usable_words(std::vector<std::string> words) {
  std::erase_if(words, [](const auto& word) { return !is_resolver_word(word) || word == "."; });
  words.resize(std::min(words.size(), kMaxResolverWords));
  return words;
}

/// Adapts the node's options so that the first server is preferred and its failure is brief.
std::vector<std::string> failover_options(std::vector<std::string> options) {
  std::erase_if(options, [](const std::string& option) { return option.starts_with("rotate"); });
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
  const ResolvConf file = ResolvConf::parse(text);
  DnsSettings out{.search = usable_words(file.search), .options = usable_words(file.options)};
  for (const std::string& address : file.servers) {
    const auto server = IpAddress::parse(address);
    if (!server || out.servers.size() == kMaxResolverWords) continue;
    if (std::ranges::count(out.servers, *server) == 0) out.servers.push_back(*server);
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
