#include <algorithm>

#include "config/readers.hpp"

namespace muster::config {

void read_bgp(Section bgp, Config::Bgp& out) {
  constexpr std::size_t kMaxPeers = 64;  // each peer is a metric series
  bgp.each_text(
      "peers", "at most 64 entries, each " + std::string{network::kBgpPeerSyntax},
      {"Routers whose [BGP sessions](../guides/routing.md#monitoring) the daemon monitors, and the "
       "default of `muster network bird --peer`",
       {},
       true},
      [&](const std::string& text) {
        const auto peer = network::BgpPeer::parse(text);
        if (peer && std::ranges::count(out.peers, *peer) == 0) out.peers.push_back(*peer);
        return peer && out.peers.size() <= kMaxPeers;
      });
  bgp.finish();
}

}  // namespace muster::config
