#pragma once

#include <vector>

#include "cluster/core/cluster.hpp"
#include "config/config.hpp"
#include "mesos/io/agent_poller.hpp"

/// Completes the features' options with what parsing leaves out: secrets, facts about the host, and
/// values from other sections. A function that reads secrets throws ConfigError if their file is
/// invalid or not private, and Unavailable if it does not exist yet.
namespace muster::config {

mesos::ObserverOptions observer_options(const Config::Mesos&);
http::Access master_access(const Config::Mesos&);
/// Returns true if the node reports its own tasks, and knows the address of its Mesos agent.
bool can_poll_agent(const Config&);
/// Also throws Unavailable if the address of the local Mesos agent is not known yet.
mesos::AgentPollerOptions agent_options(const Config&);
/// Like agent_options(), but returns nothing instead of throwing.
std::optional<mesos::AgentPollerOptions> try_agent_options(const Config&);
marathon::ClientOptions marathon_options(const Config::Marathon&);
cluster::ClusterOptions cluster_options(const Config&);

/// Returns `dns.upstreams`, or reads the system's name servers if the key is not set.
std::vector<dns::Upstream> dns_upstreams(const Config&);
/// Clients in `overlay_ranges` may query external names, whatever `dns.recursion_from` is.
dns::ServerOptions dns_options(const Config&, std::vector<dns::Upstream> upstreams,
                               const std::vector<Prefix>& overlay_ranges);

lb::BalancerOptions balancer_options(const Config&);
/// Returns the peers that are given by IP address. The VIP range must not contain them.
std::vector<lb::RequiredAddress> needed_addresses(const Config&);
/// Returns a configuration with which a driver inspects the kernel without changing it.
lb::DriverConfig driver_config(const Config::Lb&);

/// Returns `edge.internal_networks` and the ranges of the overlay networks.
std::vector<Prefix> internal_networks(const Config&);
edge::EdgeOptions edge_options(const Config&);

}  // namespace muster::config
