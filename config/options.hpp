#pragma once

#include "cluster/core/cluster.hpp"
#include "config/config.hpp"
#include "dns/io/server.hpp"
#include "edge/io/edge.hpp"
#include "lb/io/balancer.hpp"
#include "marathon/io/client.hpp"
#include "mesos/io/agent_poller.hpp"
#include "mesos/io/observer.hpp"

namespace muster::daemon {

/// What a part is given, out of the whole configuration. Files of secrets are read, and names made
/// of texts. Throw ConfigError for what only shows here: a file of secrets that others can read, a
/// prefix with bits behind its length; and Unavailable for a file that is not there yet.
mesos::ObserverOptions observer_options(const Config::Mesos&);
/// As whom masters are asked.
mesos::Access master_access(const Config::Mesos&);
/// With `source = "agent"` only. Also Unavailable: it is not known yet where the agent is.
mesos::AgentPollerOptions agent_options(const Config&);
marathon::ClientOptions marathon_options(const Config::Marathon&);
cluster::ClusterOptions cluster_options(const Config&);
/// Clients in `overlay_ranges` may query external names, whatever `dns.recursion_from` is.
dns::ServerOptions dns_options(const Config&, const std::vector<Prefix>& overlay_ranges);
lb::BalancerOptions balancer_options(const Config&);
edge::EdgeOptions edge_options(const Config&);
/// Whom balancing must not take away from this node, as far as they are said by address.
std::vector<lb::Needed> needed_addresses(const Config&);
/// For looking at what a driver has, or could do; changes nothing.
lb::DriverConfig driver_config(const Config::Lb&);

}  // namespace muster::daemon
