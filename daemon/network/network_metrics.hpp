#pragma once

#include <cstddef>
#include <map>
#include <utility>
#include <vector>

#include "base/endpoint.hpp"
#include "metrics/instruments.hpp"

namespace muster::daemon {

struct OverlayState;

class NetworkMetrics {
 public:
  explicit NetworkMetrics(prometheus::Registry& registry);

  /// `peers` are the nodes that the tunnel reaches. `state.overlay` must exist.
  void update(const OverlayState& state, const std::vector<IpAddress>& peers);

 private:
  void update_paths(const OverlayState& state, const std::vector<IpAddress>& peers);

  prometheus::Registry& registry_;
  prometheus::Gauge& peers_ =
      metrics::gauge(registry_, "muster_network_nodes",
                     "Other nodes that this node routes overlay network traffic to");
  prometheus::Gauge& reduced_paths_ =
      metrics::gauge(registry_, "muster_network_smaller_paths",
                     "Nodes whose path MTU is smaller than the interface MTU");
  prometheus::Counter& repairs_ = metrics::counter(
      registry_, "muster_network_mended_total", "Repairs of the overlay network's kernel entries");
  metrics::GaugeFamily& capacity_ = metrics::gauge_family(
      registry_, "muster_network_addresses", "Container addresses in this node's subnets");
  metrics::GaugeFamily& used_ = metrics::gauge_family(registry_, "muster_network_addresses_used",
                                                      "Container addresses in use on this node");
  metrics::GaugeFamily& paths_ =
      metrics::gauge_family(registry_, "muster_network_paths",
                            "Other nodes by the path to their containers and its reason");
  metrics::CounterFamily& fallbacks_ =
      metrics::counter_family(registry_, "muster_network_fallbacks_total",
                              "Direct paths that stopped responding and returned to the tunnel");
  std::vector<prometheus::Gauge*>
      by_reason_;  // indexed by PathReason; empty without direct routing
  std::map<prometheus::Labels, std::pair<prometheus::Gauge*, prometheus::Gauge*>> by_pool_;
};

}  // namespace muster::daemon
