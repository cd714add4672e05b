#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "base/io/http/validity.hpp"
#include "cluster/core/cluster.hpp"
#include "daemon/gossip/gossip_health.hpp"
#include "daemon/health/health.hpp"
#include "mesos/io/observer.hpp"

// The health rules that belong to no single feature.
namespace muster::daemon {

/// Returns why no Mesos updates arrive, or an empty string if they do. `master` is null if no
/// masters are configured, and `gossip` if gossip is disabled.
std::string mesos_outage_reason(const mesos::Observer::Status* master, const GossipHealth* gossip,
                                TimePoint now);

/// Reports a missing or stale cluster state. The pointers are as for mesos_outage_reason().
void check_state_source(const cluster::Cluster::Status& cluster,
                        const mesos::Observer::Status* master, const GossipHealth* gossip,
                        HealthReport& report);

/// Returns true if the master is waiting for its agents. The cluster also holds its state while
/// credentials hide all tasks, but that does not end by itself. `master` may be null.
bool is_recovering(const cluster::Cluster::Status& cluster, const mesos::Observer::Status* master);

/// Adds the certificates that a client has used or seen. `server` starts a sentence, and `key` is
/// the configuration key of the client certificate.
void add_certificates(const std::map<std::string, http::Validity>& certificates,
                      const std::string& server, const std::string& key, HealthReport& report);

/// Evaluates the certificates that the modules have added to the report.
void check_certificates(std::int64_t unix_time, HealthReport& report);

/// `used` is the share of the process's file descriptors that are open, from 0 to 1.
void check_descriptors(double used, HealthReport& report);

}  // namespace muster::daemon
