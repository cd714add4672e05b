#include "config/cluster_peers.hpp"

#include <string_view>

#include "base/io/http/url.hpp"
#include "mesos/core/zk_url.hpp"

namespace muster::daemon {
namespace {

void add_url_peer(std::vector<ClusterPeer>& peers, std::string_view text, const char* key,
                  bool may_be_named_vip) {
  const auto url = http::Url::parse_with_path(text);
  if (url) peers.push_back({url->host, key, may_be_named_vip});
}

void add_upstream_peers(std::vector<ClusterPeer>& peers, const std::vector<dns::Upstream>& servers,
                        const char* key) {
  for (const dns::Upstream& server : servers) {
    peers.push_back({server.endpoint.address.to_string(), key, true});
  }
}

}  // namespace

std::vector<ClusterPeer> cluster_peers(const Config& config) {
  std::vector<ClusterPeer> peers;
  for (const std::string& url : config.mesos.masters) {
    add_url_peer(peers, url, "mesos.masters", false);
  }
  if (const auto url = mesos::ZkUrl::parse(config.mesos.zookeeper)) {
    for (const auto& server : url->servers) peers.push_back({server.host, "mesos.masters"});
  }
  add_url_peer(peers, config.mesos.agent, "mesos.agent", false);
  for (const std::string& seed : config.gossip.join) {
    const auto endpoint = Endpoint::parse(seed);
    peers.push_back({endpoint ? endpoint->address.to_string() : seed.substr(0, seed.rfind(':')),
                     "gossip.join"});
  }
  for (const std::string& url : config.marathon.urls) {
    add_url_peer(peers, url, "marathon.urls", true);
  }
  add_url_peer(peers, config.networks.adopt, "network.adopt", true);
  if (config.dns.upstreams) add_upstream_peers(peers, *config.dns.upstreams, "dns.upstreams");
  for (const auto& [zone, servers] : config.dns.zones) {
    add_upstream_peers(peers, servers, "dns.zones");
  }
  return peers;
}

}  // namespace muster::daemon
