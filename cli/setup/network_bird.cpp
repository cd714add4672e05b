#include "cli/setup/network_bird.hpp"

#include <algorithm>

#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/commands.hpp"
#include "cli/table.hpp"
#include "config/config.hpp"
#include "config/own_address.hpp"
#include "network/core/bird_config.hpp"
#include "network/io/overlay/tunnel.hpp"

namespace muster::cli {
namespace {

/// Adds the peers to `options`. Returns the error, or an empty string.
std::string read_bgp_peers(const config::Config& config, const BirdArguments& arguments,
                           network::BirdOptions& options) {
  if (arguments.peers.empty()) options.peers = config.bgp.peers;
  for (const std::string& text : arguments.peers) {
    const auto peer = network::BgpPeer::parse(text);
    if (!peer) {
      return "--peer: expected " + std::string{network::kBgpPeerSyntax} + ", got \"" +
             printable(text) + '"';
    }
    if (std::ranges::count(options.peers, *peer) == 0) options.peers.push_back(*peer);
  }
  if (arguments.local_as == 0 || options.peers.empty()) {
    return "network bird needs this node's AS number and a peer, such as: --as 64513 --peer "
           "10.0.0.254 --peer-as 64512";
  }
  for (const network::BgpPeer& peer : options.peers) {
    if (peer.address != options.node_v4 && peer.address != options.node_v6) continue;
    return std::string{arguments.peers.empty() ? "bgp.peers" : "--peer"} +
           ": expected the IP address of a router, got this node's address " + peer.to_string();
  }
  return {};
}

/// Returns the node's address of one family, whether it is configured or detected.
std::optional<IpAddress> node_address_of(const config::Config::Node& node, Family family) {
  for (const IpAddress& address : node.addresses()) {
    if (address.family() == family) return address;
  }
  return std::nullopt;
}

void warn_about_bgp_setup(const config::Config& config, const network::BirdOptions& options) {
  if (!options.node_v4 && !options.node_v6) {
    complain(
        "warning: cannot detect this node's address, so BIRD will choose any local address as its "
        "router ID; set node.address");
  }
  for (const network::BgpPeer& peer : options.peers) {
    if (std::ranges::count(config.bgp.peers, peer) > 0) continue;
    complain("warning: the daemon will not report a lost session with " + peer.to_string() +
             "; add that address to bgp.peers");
  }
}

}  // namespace

int network_bird(const config::Config& config, const BirdArguments& arguments) {
  const config::Config::Node node = config::with_own_address(config).node;
  network::BirdOptions options{
      .local_as = arguments.local_as,
      .peer_as = arguments.peer_as == 0 ? arguments.local_as : arguments.peer_as,
      .node_v4 = node_address_of(node, Family::v4),
      .node_v6 = node_address_of(node, Family::v6),
      .networks = config.networks.all,
      .route_protocol = network::kRouteProtocol};
  if (const std::string error = read_bgp_peers(config, arguments, options); !error.empty()) {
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
  warn_about_bgp_setup(config, options);
  print(network::bird_config(options));
  return kGood;
}

}  // namespace muster::cli
