#include "daemon/diagnosis/route_status.hpp"

#include <algorithm>

#include "base/text.hpp"
#include "daemon/apps/findings.hpp"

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

/// Finds nothing if the port receives the requests of all its routes.
AppFinding diagnose_shadowing(const api::EdgeApp& app, const api::Edge& ingress) {
  api::Strings parts;
  bool has_lost_host = false;
  for (const api::ShadowedRoute& route :
       std::ranges::equal_range(ingress.shadowed, app.app, {}, &api::ShadowedRoute::app)) {
    if (route.port != app.port || route.intended) continue;
    parts.push_back("requests for " + route.what + " go to " + route.goes_to);
    has_lost_host = has_lost_host || route.what.contains('/');
  }
  if (parts.empty()) return {};
  AppFinding shadowed{Severity::failed, Reason::route_shadowed,
                      "another app takes precedence: " + join(parts, "; ")};
  if (!has_lost_host) {
    shadowed.next_step = "Give one of the apps another service port, or set HAPROXY_" +
                         std::to_string(app.port) + "_PORT";
  }
  return shadowed;
}

/// Explains why a port has no instances.
AppFinding diagnose_omission(const api::EdgeApp& app, edge::Omission omission) {
  const std::string port = "port index " + std::to_string(app.port);
  switch (omission) {
    case edge::Omission::none:
      break;
    case edge::Omission::suspended:
      return {Severity::inactive, Reason::suspended, "the app has no instances"};
    case edge::Omission::other_version:
      return {Severity::failed, Reason::no_tasks,
              "the running tasks are of a version that does not expose " + port};
    case edge::Omission::starting:
      return {Severity::failed, Reason::starting, "the app's tasks are not running yet"};
    case edge::Omission::no_port:
      return {
          Severity::failed, Reason::route_rejected,
          "the running tasks do not declare " + port +
              ", or not with the number in the app's server template",
          "Declare the port in portDefinitions or portMappings, and use {port} in the template"};
    case edge::Omission::no_vip:
      return {Severity::failed, Reason::route_rejected,
              "the VIP in the app's server template is not usable"};
    case edge::Omission::denied:
      return {Severity::failed, Reason::policy_denied,
              "network policy denies the ingress access to the app",
              "Add @edge with the container port to the app's MUSTER_ALLOW"};
  }
  return {Severity::failed, Reason::no_tasks,
          "no task is running: the tasks keep ending, or the scheduler has not replaced them"};
}

bool has_open_port(const api::EdgeApp& app, const api::HaproxyStatus& haproxy) {
  const auto is_open = [&haproxy](std::uint64_t port) {
    return std::ranges::count(haproxy.open_ports, port) > 0;
  };
  if (app.hosts.empty()) return !app.service_port || is_open(*app.service_port);
  return is_open(haproxy.http_port) || is_open(haproxy.https_port);
}

/// Plain HTTP still works, unless the app redirects it.
AppFinding diagnose_certificates(const api::EdgeApp& app, const api::Edge& ingress) {
  for (const api::Certificate& expired : ingress.certificates.expired) {
    const auto host = std::ranges::find_first_of(app.hosts, expired.hosts);
    if (host == app.hosts.end() || ingress.haproxy.https_port == 0) continue;
    return {severity_of(!app.redirect_to_https), Reason::edge,
            "the certificate for " + *host + " expired on " + expired.ends,
            "Renew " + expired.file + " on the edge node"};
  }
  return {};
}

AppFinding route_verdict(const api::EdgeApp& app, const api::Edge& ingress,
                         const InstanceTally& instances, edge::Omission omission) {
  if (!ingress.haproxy.answers) {
    return {Severity::failed, Reason::edge, "HAProxy on the edge node is stopped or unresponsive",
            "Run `systemctl status muster-edge` on the edge node"};
  }
  if (!app.left_out.empty()) {
    return {Severity::failed, Reason::route_rejected, "the port is not served: " + app.left_out};
  }
  if (app.instances.empty()) return diagnose_omission(app, omission);
  const auto shadowed = diagnose_shadowing(app, ingress);
  // An app without usable instances yields its routes, so its instances are the cause.
  if (!shadowed.is_ok()) return app.standby ? instances.verdict("instance") : shadowed;
  if (!app.hosts.empty() && ingress.haproxy.http_port == 0 && ingress.haproxy.https_port == 0) {
    return {severity_of(app.service_port.has_value()), Reason::route_rejected,
            "the edge node serves no host names, because its HTTP and HTTPS ports are off",
            "Set edge.http_port or edge.https_port"};
  }
  if (!app.service_port_error.empty()) {
    return {severity_of(!app.hosts.empty()), Reason::route_rejected,
            "the service port is closed: " + app.service_port_error};
  }
  // An error of the edge node, such as invalid access rules, can close the ports.
  if (!ingress.haproxy.last_error.empty() && !has_open_port(app, ingress.haproxy)) {
    return {Severity::failed, Reason::edge, ingress.haproxy.last_error,
            "Correct the error that `muster edge` shows on the edge node"};
  }
  AppFinding verdict = instances.verdict("instance");
  if (verdict.has_failed()) return verdict;
  if (ingress.haproxy.at_connection_limit) {
    return {Severity::degraded, Reason::edge,
            "HAProxy has reached its connection limit, so new clients wait",
            "Raise `maxconn` in edge.d/global.cfg on the edge node"};
  }
  if (auto expired = diagnose_certificates(app, ingress); !expired.is_ok()) return expired;
  if (!app.waits_for_reload && app.without_slot == 0) return verdict;
  return {Severity::degraded, Reason::reload_pending,
          "HAProxy must be reloaded before it serves all instances"};
}

}  // namespace

void diagnose_route(api::EdgeApp& app, const api::Edge& ingress, edge::Omission omission) {
  InstanceTally instances;
  for (const api::EdgeInstance& instance : app.instances) {
    const Reason reason = parse_reason(instance.reason);
    instances.add(reason, instance.endpoint, may_still_work(reason) && instance.last_resort);
  }
  app.routes = list_routes(app);
  app.usable = instances.usable;
  app.status = to_api(route_verdict(app, ingress, instances, omission));
}

}  // namespace muster::daemon
