#include "daemon/edge/edge_health.hpp"

#include "base/text.hpp"

namespace muster::daemon {
namespace {

std::string first_names(const std::set<std::string>& names) {
  constexpr std::size_t kMaxShown = 5;
  return some_of(std::vector<std::string>{names.begin(), names.end()}, kMaxShown);
}

std::string list_ports(const std::vector<Port>& ports) {
  std::string text = ports.size() == 1 ? "port" : "ports";
  for (const Port port : ports) text += ' ' + std::to_string(port.number());
  return text;
}

void report_worst_problem(const EdgeHealth& edge, HealthReport& report) {
  if (!edge.responsive) {
    // HAProxy's first configuration waits for Marathon, whose outage must not close the gate.
    report.fail("edge", "Ingress is down on this node" + reason_suffix(edge.error),
                edge.is_scheduler_unreachable ? Gate::open : Gate::closed);
  } else if (!edge.unavailable_ports.empty()) {
    // The gate stays open, because marathon-lb can still have the ports during a migration.
    const std::string ports = list_ports(edge.unavailable_ports);
    report.fail("edge", "Ingress is down on " + ports + " of this node: " +
                            edge.unavailable_reason + "; check `ss -ltnp` and edge.address");
  } else if (edge.has_closed_rules) {
    report.fail("edge",
                "Ingress is down on this node: " + edge.access_rules_error +
                    "; run `muster edge` for details",
                Gate::closed);
  } else if (!edge.emptied_directory.empty()) {
    report.fail("edge",
                "HTTPS is down on this node: the certificates in " + edge.emptied_directory +
                    " were deleted; run `systemctl start muster-edge-certs`",
                Gate::closed);
  } else if (edge.is_at_connection_limit) {
    report.fail("edge",
                "The ingress accepts no new connections: HAProxy has reached its limit; raise "
                "`maxconn` in edge.d/global.cfg");
  } else if (!edge.access_rules_error.empty()) {
    report.warn("edge", edge.access_rules_error + "; run `muster edge` for details");
  } else if (edge.has_failed_installation) {
    report.warn("edge",
                "New certificates are not in use, because they cannot be installed; run "
                "`journalctl -u muster-edge-certs` for the cause");
  } else if (!edge.error.empty()) {
    report.warn("edge", "The ingress configuration is out of date: " + edge.error);
  } else if (!edge.disk_error.empty()) {
    report.warn("edge",
                "Cannot write the HAProxy configuration, so HAProxy would restart with stale "
                "files: " +
                    edge.disk_error);
  } else if (!edge.rejected_apps.empty()) {
    report.warn("edge", "Ingress is down for " + join(edge.rejected_apps) +
                            ": HAProxy cannot apply the labels, or they conflict with edge.d; run "
                            "`muster edge` for details");
  } else if (!edge.health_port_error.empty()) {
    report.warn("edge",
                "The ingress health check endpoint is unavailable: " + edge.health_port_error);
  } else if (!edge.closed_apps.empty()) {
    report.warn("edge", "The ingress cannot open the service port of " +
                            first_names(edge.closed_apps) + "; run `muster edge` for details");
  } else if (!edge.files_with_ignored_lines.empty()) {
    report.warn("edge", "The ingress cannot apply some lines of " +
                            first_names(edge.files_with_ignored_lines) +
                            " in edge.d; run `muster edge` for details");
  } else if (edge.is_retrying) {
    report.warn("edge",
                "The ingress configuration is out of date: muster is retrying changes that HAProxy "
                "failed to load; see `journalctl -u muster-edge` for the cause");
  }
}

void check_rejected_files(const EdgeHealth& edge, HealthReport& report) {
  if (edge.rejected_files.empty() || !edge.responsive || !edge.access_rules_error.empty()) return;
  std::string text = "The ingress ignores the current version of " +
                     first_names(edge.rejected_files) + " in edge.d";
  if (edge.unenforced_rule_files.empty()) {
    text += ", so its changes are not in force";
  } else {
    text += ": the access rules in " + join(edge.unenforced_rule_files, " and ") +
            " are not in force, and a restart of HAProxy would close their ports";
  }
  // A rollout must not go on to restart further edge nodes with these rules.
  report.warn("edge", text + "; run `muster edge` for details",
              edge.unenforced_rule_files.empty() ? Gate::open : Gate::closed);
}

}  // namespace

void check_edge(const EdgeHealth& edge, HealthReport& report) {
  report_worst_problem(edge, report);
  check_rejected_files(edge, report);
}

void check_route_conflicts(const std::vector<std::string>& conflicts, HealthReport& report) {
  if (conflicts.empty()) return;
  report.warn("route_shadowed",
              "Several apps claim the same ingress route: " + some_of(conflicts, kMaxListed) +
                  "; give them different hosts, paths or ports, or give an intended standby a "
                  "lower BACKEND_WEIGHT");
}

}  // namespace muster::daemon
