#include "dns/core/resolv_conf.hpp"

#include <algorithm>

#include "base/resolv_conf.hpp"

namespace muster::dns {

std::vector<Upstream> parse_resolv_conf(std::string_view text, const std::vector<Endpoint>& own) {
  constexpr std::size_t kMaxServers = 16;
  const bool tcp_only = has_resolver_option(text, "use-vc");
  std::vector<Upstream> out;
  for (const std::string& address : ResolvConf::parse(text).servers) {
    auto server = Upstream::parse(address);
    if (!server || std::ranges::find(own, server->endpoint) != own.end()) continue;
    server->tcp_only = tcp_only;
    if (out.size() < kMaxServers && std::ranges::find(out, *server) == out.end())
      out.push_back(*server);
  }
  return out;
}

FallbackSetup find_fallbacks(const std::vector<Upstream>& servers,
                             const std::vector<Endpoint>& listen) {
  FallbackSetup setup;
  for (const Upstream& server : servers) {
    const bool is_own = std::ranges::any_of(
        listen, [&server](const Endpoint& at) { return reaches(server.endpoint, at); });
    if (!is_own && setup.own.empty()) break;
    (is_own ? setup.own : setup.fallbacks).insert(server.endpoint.address);
  }
  return setup.empty() ? FallbackSetup{} : setup;
}

}  // namespace muster::dns
