#pragma once

#include <string>
#include <vector>

#include "api/status.hpp"
#include "cluster/core/checks.hpp"
#include "cluster/core/table.hpp"
#include "daemon/health/health.hpp"
#include "marathon/io/client.hpp"

// The Marathon module's status section and health rule.
namespace muster::daemon {

struct MarathonStatus {
  bool configured = false;                    // some node has `marathon.urls`
  bool reachable = false;                     // such a node can reach a Marathon
  std::string error = {};                     // of this node's client
  std::vector<std::string> unreachable = {};  // the framework names of unreachable Marathons
  std::string access_error = {};              // see MarathonAccessCheck
};

/// Returns true if a live watcher has not reported an outage of this Marathon.
bool is_reachable(const cluster::Checks::Marathon& marathon);
/// Returns false for a Marathon without apps or results, whose outage affects nothing.
bool is_in_use(const cluster::Checks::Marathon& marathon);

/// `servers` are this node's configured or discovered servers.
api::MarathonStatus marathon_status(const MarathonStatus& status, const cluster::Checks& checks,
                                    const std::vector<marathon::Client::Server>& servers,
                                    const cluster::Table& view, const std::vector<Member>& members,
                                    TimePoint now);

void check_marathon(const MarathonStatus& status, HealthReport& report);

}  // namespace muster::daemon
