#pragma once

#include <string>
#include <vector>

#include <boost/json/object.hpp>

#include "cluster/core/cluster.hpp"
#include "daemon/health/health.hpp"
#include "mesos/io/agent_poller.hpp"
#include "mesos/io/observer.hpp"

// The Mesos module's status sections and health rules. A null status means a disabled component.
namespace muster::daemon {

class GossipModule;

/// Returns false if another node connects to the master for this one.
inline bool is_active(const mesos::Observer::Status& master) {
  return !master.state.empty() && master.state != "idle";
}

/// Explains a publisher without Mesos updates. A follower cannot distinguish the two causes.
std::string publisher_outage_text(const std::string& publisher_address);

boost::json::object observation_json(const mesos::Observer::Status* master,
                                     const GossipModule& gossip, TimePoint now);
boost::json::object agent_json(const mesos::AgentPoller::Status* agent,
                               const cluster::Cluster::Status& cluster, TimePoint now);

/// `stopped_reporters` are the addresses of stopped nodes whose Mesos agent is still running.
void check_agents(const mesos::AgentPoller::Status* local_agent,
                  const std::vector<std::string>& stopped_reporters, HealthReport& report);

}  // namespace muster::daemon
