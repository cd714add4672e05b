#pragma once
// The precompiled header of config/ and the layers above it: io.hpp, and the headers that most of
// their units include.

#include "api/diagnosis.hpp"
#include "api/reports.hpp"
#include "api/status.hpp"
#include "base/io/periodic.hpp"
#include "cmake/fast_build/io.hpp"
#include "config/config.hpp"
#include "daemon/dns/dns_module.hpp"
#include "daemon/edge/edge_module.hpp"
#include "daemon/gossip/gossip_module.hpp"
#include "daemon/lb/lb_module.hpp"
#include "daemon/mesos/mesos_module.hpp"
#include "network/core/policy.hpp"

namespace muster::fast_build {

inline void use_daemon_types(config::Config& config, api::Status& status, api::AppSummary& summary,
                             api::Diagnosis& diagnosis, api::UnreachableNode& node,
                             daemon::Finding& finding, dns::Upstream& upstream,
                             daemon::Request& request, metrics::HttpResponse& response,
                             metrics::Work& work) {
  use_values(config, status, summary, request, response, work);
  use_elements(diagnosis, node, finding, upstream);
}

}  // namespace muster::fast_build
