#include "config/own_address.hpp"

#include "config/readers.hpp"

namespace muster::config {
namespace {

std::vector<Endpoint> on_node_addresses(const Config::Node& node, Port port) {
  std::vector<Endpoint> endpoints;
  for (const IpAddress& address : node.addresses()) endpoints.push_back({address, port});
  if (endpoints.empty()) endpoints.push_back({IpAddress{IpAddress::V4{127, 0, 0, 1}}, port});
  return endpoints;
}

}  // namespace

std::vector<host::RouteTarget> route_targets(const Config& config) {
  std::vector<host::RouteTarget> targets;
  for (const Peer::Kind kind :
       {Peer::Kind::gossip_seed, Peer::Kind::mesos_master, Peer::Kind::zookeeper}) {
    for (const bool is_address : {true, false}) {
      for (const Peer& peer : config.peers) {
        if (peer.kind != kind || IpAddress::parse(peer.host).has_value() != is_address) continue;
        targets.push_back({peer.host, peer.key});
      }
    }
  }
  return targets;
}

Config with_own_address(Config config) {
  if (config.node.own()) return config;
  const auto found = host::find_own_address(route_targets(config), host::kLookupTimeout);
  if (found) config.node.found = found->address;
  check_listeners(config, config.source.name);
  return config;
}

std::vector<Endpoint> endpoints_of(const Listener& listener, const Config::Node& node) {
  if (listener.address) return {Endpoint{*listener.address, listener.first}};
  return on_node_addresses(node, listener.first);
}

std::vector<Endpoint> gossip_listen(const Config& config) {
  if (config.gossip.listen) return {*config.gossip.listen};
  return on_node_addresses(config.node, *Port::from(kGossipPort));
}

Endpoint http_address(const Config& config) {
  Endpoint endpoint = config.metrics.listen.front();
  if (endpoint.address.is_unspecified()) {
    endpoint.address = *IpAddress::parse(endpoint.address.is_v4() ? "127.0.0.1" : "::1");
  }
  return endpoint;
}

}  // namespace muster::config
