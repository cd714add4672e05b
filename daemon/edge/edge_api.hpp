#pragma once

#include <string>

#include "cluster/core/table.hpp"
#include "daemon/http/responses.hpp"

namespace muster::edge {
class CertificateWatch;
class Edge;
}  // namespace muster::edge

namespace muster::daemon {

/// Serves /v1/edge.
Reply edge_reply(const edge::Edge& edge, const edge::CertificateWatch& certificates,
                 const std::string& health_port_error, const cluster::Table& view);

/// Serves HAProxy's statistics as CSV, with the backend names of marathon-lb.
Reply haproxy_stats_reply(const edge::Edge& edge);

}  // namespace muster::daemon
