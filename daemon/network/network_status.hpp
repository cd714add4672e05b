#pragma once

#include <optional>
#include <string>
#include <vector>

#include "daemon/network/overlay_state.hpp"

namespace muster::daemon {

struct NetworkStatus {
  struct Node {
    std::string address;
    std::vector<Prefix> subnets;
    unsigned used = 0;               // approximate number of addresses in use
    std::uint32_t mtu = 0;           // of the path to the node; 0 for the local node
    std::optional<bool> full_sized;  // whether packets of that size arrive, if known
    bool config_differs = false;     // the node configures the network differently
    bool participates = true;        // the node's daemon announces the network
    bool host_down = false;
    bool unresponsive = false;  // its daemon runs, but probes through the tunnel get no response
    std::optional<network::PathReason> path;  // empty for the local node and without direct routing
    std::string path_detail;
  };
  struct Network {
    ContainerNetwork settings;
    std::vector<Node> nodes;
    std::size_t addresses = 0;  // container addresses in this node's subnets
    bool full = false;
  };

  std::vector<Network> networks;  // empty if no network is configured
  std::string address;            // of this node
  std::uint16_t port = 0;
  std::uint32_t mtu = 0;                  // of containers' interfaces
  std::vector<std::string> unconfigured;  // the addresses of live nodes that configure no network
  network::Overlay::Status overlay;
  std::vector<StaleContainer> stale;
};

/// Expensive in large clusters.
NetworkStatus network_status(const OverlayState& state);

}  // namespace muster::daemon
