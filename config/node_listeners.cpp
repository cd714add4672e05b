#include "config/node_listeners.hpp"

#include <string>

#include "base/io/http/url.hpp"
#include "mesos/core/zk_url.hpp"

namespace muster::daemon {
namespace {

bool is_this_node(const std::string& host, const Config& config) {
  const auto address = IpAddress::parse(host);
  if (!address) return host == "localhost";
  return address->is_loopback() || address == config.node.own() || address == config.node.v6;
}

}  // namespace

std::vector<edge::NodeListener> node_listeners(const Config& config) {
  std::vector<edge::NodeListener> listeners;
  const auto add = [&](const Endpoint& at, const char* owner) {
    listeners.push_back({at.address, {at.port.number(), at.port.number()}, owner});
  };
  const auto add_on_all_addresses = [&](Port port, const char* owner) {
    add({IpAddress{IpAddress::V4{}}, port}, owner);
    add({IpAddress{IpAddress::V6{}}, port}, owner);
  };
  const auto add_if_local = [&](const std::string& text, const char* owner) {
    const auto url = http::Url::parse_with_path(text);
    if (url && is_this_node(url->host, config)) add_on_all_addresses(url->port, owner);
  };
  if (const auto port = Port::from(config.edge.health_port)) {
    for (const IpAddress& address : config.edge.addresses)
      add({address, *port}, "muster (edge.health_port)");
  }
  for (const Endpoint& at : config.metrics.listen) add(at, "muster (metrics.listen)");
  if (config.dns.enabled) {
    for (const Endpoint& at : config.dns.listen) add(at, "muster (dns.listen)");
    for (const Endpoint& at : config.dns.http_listen) add(at, "muster (dns.http_listen)");
  }
  if (config.gossip.enabled) {
    const Port port = config.gossip.listen ? config.gossip.listen->port : *Port::from(kGossipPort);
    add_on_all_addresses(port, "muster (gossip.listen)");
  }
  if (config.node.agent) add_on_all_addresses(config.node.agent->port, "the Mesos agent");
  add_if_local(config.mesos.agent, "the Mesos agent");
  for (const std::string& url : config.mesos.masters) add_if_local(url, "the Mesos master");
  for (const std::string& url : config.marathon.urls) add_if_local(url, "Marathon");
  if (const auto url = mesos::ZkUrl::parse(config.mesos.zookeeper)) {
    for (const auto& server : url->servers) {
      if (is_this_node(server.host, config)) add_on_all_addresses(server.port, "ZooKeeper");
    }
  }
  return listeners;
}

}  // namespace muster::daemon
