#pragma once

#include <string>
#include <vector>

#include "api/app.hpp"
#include "cluster/core/table.hpp"
#include "daemon/apps/app_fact.hpp"
#include "daemon/http/responses.hpp"
#include "daemon/http/router.hpp"
#include "edge/core/routes.hpp"

namespace muster::edge {
class CertificateWatch;
class Edge;
struct ServedPort;
}  // namespace muster::edge

namespace muster::daemon {

/// The status of the ports whose recent requests have failed.
using RouteErrors = std::map<edge::AppPort, api::Diagnosis>;

/// Serves /v1/edge.
Reply edge_reply(const edge::Edge& edge, const edge::CertificateWatch& certificates,
                 const std::string& health_port_error, const cluster::Table& view,
                 const RouteErrors& errors, const Request& request);

/// Adds the app's routes and the errors in its ingress labels to `part`.
void describe_app_routes(const edge::Edge& edge, const edge::CertificateWatch& certificates,
                         const cluster::Table& view, const RouteErrors& errors,
                         const std::string& app, api::AppPart& part);
/// Describes each route that its owner or an app with instances loses to another app, except for
/// those with an intended standby.
std::vector<std::string> route_conflicts(const edge::Edge& edge);

/// Returns the app's ID. Apps of a deployment group, and those of several frameworks, are served
/// under another name.
std::string app_of_port(const edge::AppPort& port, const edge::ServedPort& served,
                        const cluster::Table& view);
/// Returns the faults of routes and ingress labels that the state of the tasks does not show.
AppFactList find_unserved_routes(const edge::Edge& edge, const edge::CertificateWatch& certificates,
                                 const cluster::Table& view, bool has_conflicts);

/// Serves HAProxy's statistics as CSV, with the backend names of marathon-lb.
Reply haproxy_stats_reply(const edge::Edge& edge, const cluster::Table& view);
/// Returns true for `stats;csv`, also with other options of HAProxy, as in `stats/;csv;norefresh`.
bool asks_for_csv_statistics(const Request& request);
/// Lists HAProxy's processes. zdd.py waits while there is an old worker, because the statistics
/// omit its sessions.
Reply haproxy_pids_reply(std::string master_socket);

/// Describes the effect of access rules that cannot be loaded, or returns an empty string.
std::string access_rules_error(const edge::Edge& edge);

}  // namespace muster::daemon
