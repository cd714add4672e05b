#include "edge/core/cookies.hpp"

#include <algorithm>
#include <string_view>
#include <tuple>

#include "edge/core/host_patterns.hpp"

namespace muster::edge {

std::set<AppPort> ports_with_separate_cookie(const std::map<AppPort, StickyRoutes>& ports) {
  using Rank = std::tuple<bool, bool, const AppPort&>;
  const auto rank_of = [&ports](const AppPort& port) {
    return Rank{ports.at(port).canary, ports.at(port).has_paths, port};
  };
  std::map<std::string_view, const AppPort*> main_ports;  // by host
  for (const auto& [port, routes] : ports) {
    for (const std::string& host : routes.hosts) {
      const AppPort*& main = main_ports[host];
      if (main == nullptr || rank_of(port) < rank_of(*main)) main = &port;
    }
  }
  std::set<AppPort> separate;
  for (const auto& [port, routes] : ports) {
    for (const std::string& host : routes.hosts) {
      if (main_ports.at(host) != &port) separate.insert(port);
      if (!routes.has_paths) continue;
      // The host's other paths fall back to wildcards, which yield the name to the specific host.
      for (const std::string& wildcard : matching_hosts(host)) {
        const auto main = main_ports.find(wildcard);
        if (wildcard != host && main != main_ports.end() && main->second != &port) {
          separate.insert(*main->second);
        }
      }
    }
  }
  return separate;
}

}  // namespace muster::edge
