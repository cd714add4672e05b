#pragma once

#include <optional>
#include <string_view>

#include "cluster/core/cluster_identity.hpp"
#include "daemon/config.hpp"
#include "daemon/gossip/gossip_health.hpp"
#include "gossip/core/peer_filter.hpp"

// Connects cluster::ClusterIdentity to the configuration, to gossip and to the health checks.
namespace muster::daemon {

cluster::IdentityOptions identity_options(const Config& config,
                                          std::optional<cluster::MesosFingerprint> handed_over);
/// cluster::peer_access() as a gossip::AccessRule.
gossip::Access gossip_access(std::string_view own, std::string_view peer, bool is_member);
void add_identity(const cluster::ClusterIdentity& identity, GossipHealth& health);

}  // namespace muster::daemon
