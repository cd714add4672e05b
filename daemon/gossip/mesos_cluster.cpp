#include "daemon/gossip/mesos_cluster.hpp"

#include <random>
#include <string>
#include <utility>

namespace muster::daemon {

static_assert(cluster::kProvenanceKey == gossip::kProvenanceTag);

cluster::IdentityOptions identity_options(const Config& config,
                                          std::optional<cluster::MesosFingerprint> handed_over) {
  cluster::IdentityOptions options{.handed_over = std::move(handed_over),
                                   .seed = std::random_device{}()};
  const auto add_master = [&options](const auto& server, const std::string& path) {
    options.masters.push_back(server.host + ':' + std::to_string(server.port.number()) + path);
  };
  for (const auto& master : config.mesos.masters) add_master(master, "");
  if (const auto& zookeeper = config.mesos.zookeeper) {
    for (const auto& server : zookeeper->servers) add_master(server, zookeeper->path);
  }
  for (const std::string& seed : config.gossip.join) {
    if (const auto endpoint = Endpoint::parse(seed)) options.seeds.push_back(*endpoint);
  }
  return options;
}

gossip::Access gossip_access(std::string_view own, std::string_view peer, bool is_member) {
  switch (cluster::peer_access(own, peer, is_member)) {
    case cluster::PeerAccess::none:
      return gossip::Access::none;
    case cluster::PeerAccess::membership:
      return gossip::Access::membership;
    case cluster::PeerAccess::records:
      break;
  }
  return gossip::Access::records;
}

void add_identity(const cluster::ClusterIdentity& identity, GossipHealth& health) {
  health.own_cluster = describe_cluster(identity.provenance());
  health.distrusts_master = identity.distrusts_master();
  for (const auto& [address, provenance] : identity.conflicts()) {
    health.foreign_nodes.push_back("node " + address + " belongs to " +
                                   describe_cluster(provenance));
  }
}

}  // namespace muster::daemon
