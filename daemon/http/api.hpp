#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/thread_pool.hpp>

#include "base/time.hpp"
#include "cluster/core/cluster.hpp"
#include "daemon/changes.hpp"
#include "daemon/config.hpp"
#include "daemon/health/health.hpp"
#include "daemon/name_queue.hpp"
#include "dns/io/server.hpp"
#include "lb/io/balancer.hpp"
#include "mesos/io/agent_poller.hpp"
#include "mesos/io/observer.hpp"
#include "metrics/exposition.hpp"
#include "metrics/http_server.hpp"

namespace muster::edge {
class CertificateWatch;
class Edge;
}  // namespace muster::edge

namespace muster::daemon {

class Marathons;
class Mesh;
class Networks;
class NodeCalls;
class Questions;

/// What the HTTP answers are made from. All of it outlives the HTTP server; read on the control
/// thread only.
struct ApiSources {
  const Config& config;
  const cluster::Cluster& cluster;
  const mesos::Observer* observer;  // null: no masters are configured
  const mesos::AgentPoller* agent;  // null: the master says what runs here
  const Mesh* mesh;                 // null: without gossip
  const lb::Balancer* balancer;     // null: switched off
  const std::string& left_behind;   // what an earlier run's tables still do; empty: nothing
  const dns::Server* dns;           // null: switched off
  const metrics::Exposition& exposition;
  TimePoint started;
  const RecentChanges& changes;
  const TimePoint& known_at;           // when all that is served was last known to be so
  const std::string& resolver_undone;  // why this machine's resolver asks muster no more
  const Problems& problems;
  const Marathons& marathons;
  const edge::Edge* edge;                      // null: this node is none
  const edge::CertificateWatch* certificates;  // of the edge
  Questions& questions;                        // to other nodes
  const NameQueue& names;                      // on their way to DNS
  const std::uint64_t& deltas;                 // that have changed the cluster's state
  boost::asio::any_io_executor control;
  boost::asio::thread_pool& answers;  // where answers are made
  boost::asio::thread_pool& counts;   // where open connections are read, which may take a second
  const Networks& networks;
  NodeCalls& calls;
  const std::string& health_error;  // why edge.health_port is not open; empty: it is, or not wanted
};

/// Why this node should not be relied on yet; empty: ready.
std::vector<std::string> not_ready(const ApiSources&);

/// Has this node answer what others ask for `/v1/arrived`, `/v1/calls`, `/v1/connections` and
/// `/v1/connectivity`. Once.
void answer_others(const ApiSources&);

/// Answers `/metrics`, `/healthz`, `/readyz`, `/v1/status`, `/v1/nodes`, `/v1/vips`, `/v1/tasks`,
/// `/v1/records`, `/v1/edge`, `/v1/networks`, `/v1/changes`, what answer_others() names, and the
/// status page.
metrics::Handler make_api(ApiSources);

/// Mesos-DNS's HTTP API and nothing else: `/v1/version`, `/v1/config`, `/v1/hosts/…`,
/// `/v1/services/…`, `/v1/enumerate`, `/v1/axfr`. For a port of its own, which others may reach.
metrics::Handler make_mesos_dns_api(ApiSources);

/// What marathon-lb answers on port 9090 to load balancers in front of it, and to scripts:
/// `/_haproxy_health_check` and `/haproxy?stats;csv`. For edges only.
metrics::Handler make_edge_api(ApiSources);

}  // namespace muster::daemon
