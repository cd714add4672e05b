#include "daemon/diagnosis/route_status.hpp"

#include <algorithm>

#include "base/text.hpp"
#include "daemon/diagnosis/reasons.hpp"

namespace muster::daemon {
namespace {

api::Strings list_routes(const api::EdgeApp& app) {
  api::Strings paths = app.paths;
  paths.insert(paths.end(), app.any_case_paths.begin(), app.any_case_paths.end());
  if (paths.empty()) paths.emplace_back();
  api::Strings routes;
  for (const std::string& host : app.hosts) {
    for (const std::string& path : paths) routes.push_back(host + path);
  }
  if (app.service_port) routes.push_back(':' + std::to_string(*app.service_port));
  return routes;
}

/// Returns an empty string if the port receives the requests of all its routes.
std::string describe_shadowing(const api::EdgeApp& app, const api::Edge& ingress) {
  api::Strings parts;
  for (const api::ShadowedRoute& route :
       std::ranges::equal_range(ingress.shadowed, app.app, {}, &api::ShadowedRoute::app)) {
    if (route.port != app.port) continue;
    parts.push_back("requests for " + route.what + " go to " + route.goes_to);
  }
  return parts.empty() ? "" : "another app takes precedence: " + join(parts, "; ");
}

api::Diagnosis route_verdict(const api::EdgeApp& app, const api::Edge& ingress,
                             const InstanceTally& instances, bool has_denied_task) {
  if (!ingress.haproxy.answers) {
    return {.state = "failed",
            .reason = "edge",
            .cause = "HAProxy is not running on the edge node",
            .next_step = "Run `systemctl status muster-edge` on the edge node"};
  }
  if (!app.left_out.empty()) {
    return diagnosis(Severity::failed, Reason::route_rejected,
                     "the port is not served: " + app.left_out);
  }
  if (has_denied_task && app.instances.empty()) {
    api::Diagnosis denied = diagnosis(Severity::failed, Reason::policy_denied,
                                      "network policy denies the ingress access to the app");
    denied.next_step = "Add @edge with the container port to the app's MUSTER_ALLOW";
    return denied;
  }
  if (app.standby && app.instances.empty()) {
    return diagnosis(Severity::inactive, Reason::suspended, "the app has no instances");
  }
  if (std::string cause = describe_shadowing(app, ingress); !cause.empty()) {
    return diagnosis(Severity::failed, Reason::route_shadowed, std::move(cause));
  }
  if (!app.service_port_error.empty()) {
    return diagnosis(app.hosts.empty() ? Severity::failed : Severity::degraded,
                     Reason::route_rejected,
                     "the service port is closed: " + app.service_port_error);
  }
  api::Diagnosis verdict = instances.verdict("instance");
  if (verdict.has_failed() || (!app.waits_for_reload && app.without_slot == 0)) return verdict;
  return diagnosis(Severity::degraded, Reason::reload_pending,
                   "HAProxy must be reloaded before it serves all instances");
}

}  // namespace

void diagnose_route(api::EdgeApp& app, const api::Edge& ingress, bool has_denied_task) {
  InstanceTally instances;
  for (const api::EdgeInstance& instance : app.instances) {
    const Reason reason = parse_reason(instance.reason);
    instances.add(reason, instance.endpoint,
                  reason == Reason::agent_unreachable && instance.state == "in");
  }
  app.routes = list_routes(app);
  app.usable = instances.usable();
  app.status = route_verdict(app, ingress, instances, has_denied_task);
}

}  // namespace muster::daemon
