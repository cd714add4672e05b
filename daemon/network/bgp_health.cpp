#include "daemon/network/bgp_health.hpp"

#include <vector>

#include "base/text.hpp"

namespace muster::daemon {
namespace {

std::string describe_down_sessions(const network::BgpSessions& sessions) {
  std::vector<std::string> peers;
  peers.reserve(sessions.down.size());
  for (const network::BgpPeer& peer : sessions.down) peers.push_back(peer.to_string());
  const std::string failure = "This node has no BGP session with " + some_of(peers, kMaxListed);
  if (sessions.up.empty() && !sessions.has_listener) {
    return failure +
           ", because BIRD is not running or has no active peer; run `systemctl status bird` and "
           "`birdc show protocols`";
  }
  return failure + "; run `birdc show protocols` for the cause";
}

}  // namespace

void check_bgp(const BgpHealth& bgp, HealthReport& report) {
  std::vector<std::string> parts;
  if (!bgp.sessions.down.empty()) parts.push_back(describe_down_sessions(bgp.sessions));
  if (!bgp.sessions_error.empty()) {
    parts.push_back("The state of the BGP sessions is unknown: " + bgp.sessions_error);
  }
  for (const auto& [family, obstacle] : bgp.vip_obstacles) {
    parts.push_back(std::string{"This node does not offer the "} +
                    (family == Family::v4 ? "IPv4" : "IPv6") +
                    " VIP range to outside clients: " + obstacle);
  }
  if (parts.empty()) return;
  const bool has_no_session = bgp.sessions.up.empty() && !bgp.sessions.down.empty();
  report.add("bgp", has_no_session || !bgp.vip_obstacles.empty() ? Level::bad : Level::warn,
             join(parts, ". "));
}

}  // namespace muster::daemon
