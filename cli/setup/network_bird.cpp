#include "cli/setup/network_bird.hpp"

#include <algorithm>

#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/commands.hpp"
#include "cli/table.hpp"
#include "config/config.hpp"
#include "network/core/bird_config.hpp"
#include "network/io/tunnel.hpp"

namespace muster::cli {
namespace {

/// Adds the peers to `options`. Returns the error, or an empty string.
std::string read_bgp_peers(const BirdArguments& arguments, network::BirdOptions& options) {
  if (arguments.local_as == 0 || arguments.peers.empty()) {
    return "network bird needs this node's AS number and a peer, such as: --as 64513 --peer "
           "10.0.0.254 --peer-as 64512";
  }
  for (const std::string& text : arguments.peers) {
    const auto peer = IpAddress::parse(text);
    if (!peer || !peer->is_unicast() || peer == options.node_v4 || peer == options.node_v6) {
      return "--peer: expected the IP address of a router, got \"" + printable(text) + '"';
    }
    if (std::ranges::find(options.peers, *peer) == options.peers.end()) {
      options.peers.push_back(*peer);
    }
  }
  return {};
}

}  // namespace

int network_bird(const config::Config& config, const BirdArguments& arguments) {
  network::BirdOptions options{
      .local_as = arguments.local_as,
      .peer_as = arguments.peer_as == 0 ? arguments.local_as : arguments.peer_as,
      .node_v4 = config.node.v4,
      .node_v6 = config.node.v6,
      .networks = config.networks.all,
      .route_protocol = network::kRouteProtocol};
  if (const std::string error = read_bgp_peers(arguments, options); !error.empty()) {
    return complain(error, kUsage);
  }
  if (arguments.vips) {
    if (!config.lb.enabled || config.lb.outside.empty()) {
      return complain(
          "--vips: this node does not serve outside clients; enable load balancing and list them "
          "in lb.outside",
          kUsage);
    }
    for (const std::string& text : {config.lb.vip_range_v4, config.lb.vip_range_v6}) {
      const Prefix range = *Prefix::parse(text);
      const bool has_clients = std::ranges::any_of(config.lb.outside, [&range](const Prefix& one) {
        return one.address.family() == range.address.family();
      });
      if (has_clients) options.vip_ranges.push_back(range);
    }
  } else if (options.networks.empty()) {
    return complain("nothing to announce; add a [network.NAME] section, or use --vips", kUsage);
  }
  const std::vector<Prefix> foreign = network::public_ranges(options);
  if (!foreign.empty() && !arguments.allow_public) {
    return complain("refusing to announce the public address range " +
                        join(foreign, " and ", [](const Prefix& one) { return one.to_string(); }) +
                        ", which would cut your network off from its owner; configure a private "
                        "range such as 10.128.0.0/12, or use --public",
                    kUsage);
  }
  print(network::bird_config(options));
  return kGood;
}

}  // namespace muster::cli
