#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "api/status.hpp"
#include "base/io/firewall/rule.hpp"
#include "cli/setup/network_install.hpp"
#include "config/config.hpp"
#include "host/agent_cni_check.hpp"
#include "lb/io/driver_choice.hpp"

namespace muster::cli {

void add_findings(PreflightResult::Level level, const std::vector<network::PathProblem>& problems,
                  std::vector<PreflightResult>& found);
/// Names the firewall chains that would drop the VIP connections of a container on a new bridge.
std::vector<PreflightResult> advise_on_vip_firewall(const config::Config&,
                                                    const std::string& driver);
/// Returns a gossip packet from a likely peer that the firewall accepts, if there is one.
std::optional<firewall::Packet> packet_from_peer(const config::Config&);
/// Names the firewall chains that accept another node's gossip, but drop its connections to the
/// Mesos agent or to tasks.
std::vector<PreflightResult> advise_on_task_ports(const config::Config&);
/// Returns the options of `muster network` that come from the configuration.
NetworkOptions network_options(const config::Config&);
/// Returns the daemon's description of this node's networks, which is empty if it is unreadable.
network::NodeFile saved_node_file(const config::Config& config);
/// Runs host::check_agent_cni() for the local Mesos agent, and waits for the result.
host::AgentCniResult query_agent_problems(const config::Config& config,
                                          const std::vector<ContainerNetwork>& networks);
/// Checks whether containers can start and communicate on this node, and includes the running
/// daemon's overlay problems. Returns nothing if no network is configured.
std::vector<PreflightResult> check_networks(const config::Config&);

/// Checks what direct return needs on this node. Returns nothing if lb.direct_return is off.
std::vector<PreflightResult> check_direct_return(const config::Config&,
                                                 const std::vector<api::Problem>& daemon_problems);

/// Names the firewall chains that drop the connections of outside clients to the ingress.
std::vector<PreflightResult> advise_on_ingress_ports(const config::Config&);

/// Connects to the running daemon's DNS server over TCP, and to Marathon. Returns the failures.
std::vector<PreflightResult> check_connections(const config::Config&);

/// `muster check`: prints what this machine lacks and what would mend it. Returns 1 if the daemon
/// could not serve here. Calls `check_config` for the warnings if the file exists.
int preflight(const std::string& config_file, bool json,
              const std::function<std::vector<std::string>()>& check_config);

/// Returns the effect of lb.forward_accept on the flows that it covers.
network::ForwardAccept forward_accept_of(const config::Config& config);

}  // namespace muster::cli
