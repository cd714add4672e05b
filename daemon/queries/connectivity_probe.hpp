#pragma once

// This node's part of `muster connectivity`: TCP connections to the other nodes, their tasks and a
// VIP, and a lookup of the VIP's name.

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include <boost/asio/any_io_executor.hpp>

#include "base/endpoint.hpp"
#include "daemon/queries/port_paths.hpp"

namespace muster::daemon {

struct ProbeTargets {
  std::vector<Endpoint> nodes = {};  // their gossip endpoints
  std::string vip_name = {};         // the full DNS name; empty if no VIP is probed
  std::optional<Endpoint> vip = {};  // the name must resolve to this address
};

/// Receives one line for each failure: `tcp ADDRESS:PORT REASON`, `udp ADDRESS REASON`, `vip
/// REASON` or `name REASON`.
using ProbeDone = std::function<void(std::string failures)>;

/// Probes all targets concurrently, using the host's name servers. It finishes within a few
/// seconds, also during a shutdown. Control thread only.
void probe_connectivity(const boost::asio::any_io_executor& control, ProbeTargets targets,
                        ProbeDone done);

/// Probes the ports concurrently, and passes the lines of encode_port_result() to `done`. With
/// `has_policy`, network policy may protect any container. Control thread only.
void probe_ports(const boost::asio::any_io_executor& control,
                 const std::vector<PortTarget>& targets, bool has_policy, ProbeDone done);

}  // namespace muster::daemon
