#pragma once

#include <string>
#include <vector>

#include "api/status.hpp"
#include "cluster/core/cluster.hpp"
#include "daemon/health/health.hpp"
#include "mesos/io/agent_poller.hpp"
#include "mesos/io/observer.hpp"

// The Mesos module's status sections and health rules. A null status means a disabled component.
namespace muster::daemon {

class GossipModule;

/// Returns false if another node connects to the master for this one.
inline bool is_active(const mesos::Observer::Status& master) {
  return master.state != mesos::SessionState::idle;
}

/// Explains a publisher without Mesos updates. A follower cannot distinguish the two causes.
std::string publisher_outage_text(const std::string& publisher_address);

api::ObservationStatus observation_status(const mesos::Observer::Status* master,
                                          const GossipModule& gossip, TimePoint now);
api::AgentStatus agent_status(const mesos::AgentPoller::Status* agent,
                              const cluster::Cluster::Status& cluster, TimePoint now);

/// Checks the access of a node that may observe the master. `has_applied_snapshot` is false while a
/// publisher still processes the master's state.
void check_observer(const mesos::Observer::Status& master, bool has_applied_snapshot,
                    HealthReport& report);

/// `stopped_reporters` are the addresses of stopped nodes whose Mesos agent is still running.
void check_agents(const mesos::AgentPoller::Status* local_agent,
                  const std::vector<std::string>& stopped_reporters, HealthReport& report);

}  // namespace muster::daemon
