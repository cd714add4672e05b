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

}  // namespace muster::dns
