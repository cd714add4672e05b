#pragma once

#include <set>
#include <string>
#include <utility>

#include "api/networks.hpp"
#include "base/endpoint.hpp"
#include "cli/trace/trace_report.hpp"

namespace muster::cli {

/// Traces the paths from this node to containers in overlay networks.
class ContainerTracer {
 public:
  explicit ContainerTracer(api::Networks overlay) : overlay_{std::move(overlay)} {}

  bool is_overlay_address(const IpAddress& address) const { return network_of(address) != nullptr; }
  /// Reports the node that owns the address and the state of the tunnel to it, once for each node.
  /// Ignores addresses outside the overlay networks.
  void trace(const IpAddress& address, TraceReport& report);

 private:
  const api::Network* network_of(const IpAddress& address) const;
  void trace_tunnel(const api::NetworkNode& node, TraceReport& report) const;

  api::Networks overlay_;
  std::set<std::string> traced_nodes_;
};

/// Traces a container and returns the exit status. `destination` must be a valid address or
/// endpoint, such as `9.0.2.5` or `[fd01:b::2]:80`. With a port, a connection is tested as well.
int trace_container(ContainerTracer& tracer, const std::string& destination, TraceReport& report);

}  // namespace muster::cli
