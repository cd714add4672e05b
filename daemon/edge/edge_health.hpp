#pragma once

#include <set>
#include <string>
#include <vector>

#include "base/endpoint.hpp"
#include "daemon/health/health.hpp"

namespace muster::daemon {

struct EdgeHealth {
  bool responsive = false;  // HAProxy responds on its sockets
  std::string error = {};
  std::string disk_error = {};                // why HAProxy's files are stale
  std::set<std::string> rejected_apps = {};   // HAProxy rejects their configuration
  std::vector<Port> unavailable_ports = {};   // HTTP ports that HAProxy cannot open
  std::string unavailable_reason = {};        // for the first of these ports
  std::string health_port_error = {};         // why edge.health_port is not open
  std::set<std::string> closed_apps = {};     // their service port cannot be opened
  std::set<std::string> rejected_files = {};  // in edge.d
  std::string emptied_directory = {};         // edge.certificates, if its files were deleted
  bool has_failed_installation = false;       // muster-edge-certs could not write its copies
  std::set<std::string> files_with_ignored_lines = {};
  std::string access_rules_error = {};
  bool has_closed_rules = false;  // ports are closed because of `access_rules_error`
  bool is_scheduler_unreachable = false;
  std::set<std::string> unenforced_rule_files = {};  // HAProxy serves without their access rules
  bool is_at_connection_limit = false;
  bool is_retrying = false;  // see edge::HaproxyStatus
};

/// Reports the most serious problem of the ingress, and the rejected files in edge.d.
void check_edge(const EdgeHealth& edge, HealthReport& report);
void check_route_conflicts(const std::vector<std::string>& conflicts, HealthReport& report);

}  // namespace muster::daemon
