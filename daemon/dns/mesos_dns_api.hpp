#pragma once

namespace muster::dns {
class Server;
}

namespace muster::daemon {

class ClusterState;
class Router;
struct Runtime;

/// Adds the routes of Mesos-DNS's HTTP API. `server` is null if DNS is disabled.
void add_mesos_dns_routes(Router& router, const Runtime& runtime, const ClusterState& state,
                          const dns::Server* server);

}  // namespace muster::daemon
