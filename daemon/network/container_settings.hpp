#pragma once

#include <map>
#include <string>
#include <vector>

#include "cluster/core/network_part.hpp"
#include "cluster/core/subnets.hpp"
#include "daemon/config.hpp"
#include "network/core/node_file.hpp"

namespace muster::daemon {

/// Supplies the parts of node.json that control the containers' DNS and their traffic with hosts
/// outside the cluster.
class ContainerSettings {
 public:
  /// Rereads the node's bridges. Returns true if the node file needs an update.
  bool refresh(const IpAddress& node);

  /// Completes `file`. `live_nodes` are the participating nodes whose daemon is running.
  void add_to(network::NodeFile& file, const Config& config, const cluster::SubnetMap& subnets,
              const std::map<IpAddress, cluster::NetworkPart>& live_nodes) const;

 private:
  std::vector<std::string> uplink_bridges_;
};

}  // namespace muster::daemon
