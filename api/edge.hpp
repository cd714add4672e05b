#pragma once

// The response of `/v1/edge`.

#include <map>

#include "api/diagnosis.hpp"

namespace muster::api {

struct HaproxyStatus {
  bool answers = false;  // HAProxy responds on its socket
  std::string version;
  std::uint64_t pid = 0;
  Strings addresses;
  std::uint64_t http_port = 0;
  std::uint64_t https_port = 0;
  Strings own_lines;         // files with custom configuration
  std::string wants_reload;  // the reason for a pending reload
  Age last_reload_seconds;
  std::string last_error;
  std::uint64_t app_id_port = 0;
  std::vector<std::uint64_t> open_ports = {};
  bool at_connection_limit = false;
};
BOOST_DESCRIBE_STRUCT(HaproxyStatus, (),
                      (answers, version, pid, addresses, http_port, https_port, own_lines,
                       wants_reload, last_reload_seconds, last_error, app_id_port, open_ports,
                       at_connection_limit))

struct Certificate {
  std::string file;
  Strings hosts;
  std::string ends;  // the expiry date
};
BOOST_DESCRIBE_STRUCT(Certificate, (), (file, hosts, ends))

struct RejectedCertificate {
  std::string file;
  std::string why;
};
BOOST_DESCRIBE_STRUCT(RejectedCertificate, (), (file, why))

struct Certificates {
  std::vector<Certificate> served;
  std::vector<RejectedCertificate> refused;
  std::vector<RejectedCertificate> unused = {};  // the other files, which need no attention
  /// The refused certificates that have expired, with the routed hosts that no other one covers.
  std::vector<Certificate> expired = {};
};
BOOST_DESCRIBE_STRUCT(Certificates, (), (served, refused, unused, expired))

/// A route of `app` that receives no requests because the app `goes_to` serves them.
struct ShadowedRoute {
  std::string app;
  std::uint64_t port = 0;
  std::string what;
  std::string goes_to;
  std::string role = {};  // of `app`: "outranked", "standby" or "displaced"
  bool intended = false;  // the standby has an explicit, lower weight
};
BOOST_DESCRIBE_STRUCT(ShadowedRoute, (), (app, port, what, goes_to, role, intended))

/// A label of one app that also applies to another app's requests.
struct RouteOverride {
  std::string app;
  std::string by;
  std::string label;
};
BOOST_DESCRIBE_STRUCT(RouteOverride, (), (app, by, label))

struct EdgeProblem {
  std::string app;  // empty if the problem is in the node's configuration
  std::string label;
  std::string what;
  Omittable<Strings> hosts = {};
};
BOOST_DESCRIBE_STRUCT(EdgeProblem, (), (app, label, what, hosts))

struct EdgeInstance {
  std::string endpoint;
  std::string state;
  std::string task;
  std::string reason = "ok";
  bool last_resort = false;  // receives requests only because no other instance is usable
};
BOOST_DESCRIBE_STRUCT(EdgeInstance, (), (endpoint, state, task, reason, last_resort))

/// One port of an app.
struct EdgeApp {
  std::string app;
  std::uint64_t port = 0;  // the index among the app's ports
  std::optional<std::uint64_t> service_port;
  std::string mode;
  Strings hosts;
  Strings paths;
  Strings any_case_paths;
  std::int64_t weight = 0;
  bool redirect_to_https = false;
  std::string root_redirect;
  std::string cut_path;  // the prefix that is removed from request paths
  std::string certificate;
  std::string bind_address;
  std::optional<std::uint64_t> canary_percent;
  bool standby = false;  // no instance is usable
  bool tls_passthrough = false;
  Strings server_options;
  std::string backend;
  bool waits_for_reload = false;
  std::uint64_t without_slot = 0;
  std::string left_out;  // why the port is not served
  std::string service_port_error;
  std::vector<EdgeInstance> instances;
  std::uint64_t sessions = 0;
  std::uint64_t open_sessions = 0;
  std::map<std::string, std::uint64_t> responses;  // by status class, such as "5xx"
  std::uint64_t connect_errors = 0;
  std::uint64_t retries = 0;
  Strings routes = {};       // "www.example.org/api", ":10001"
  std::uint64_t usable = 0;  // instances
  Diagnosis status = {};
};
BOOST_DESCRIBE_STRUCT(EdgeApp, (),
                      (app, port, service_port, mode, hosts, paths, any_case_paths, weight,
                       redirect_to_https, root_redirect, cut_path, certificate, bind_address,
                       canary_percent, standby, tls_passthrough, server_options, backend,
                       waits_for_reload, without_slot, left_out, service_port_error, instances,
                       sessions, open_sessions, responses, connect_errors, retries, routes, usable,
                       status))

/// What the ingress does with one request.
struct RouteLookup {
  std::string app;  // empty if no app has a matching route
  std::uint64_t port = 0;
  bool ambiguous_path = false;  // the request gets status 400
  std::string reserved_domain;  // keeps the routes of other groups from matching
  std::string reserved_for;     // the group that owns this domain
  bool redirect_to_https = false;
  std::string root_redirect;
  std::string password_app;  // another app whose AUTH applies
  std::string canary_app;
  std::uint64_t canary_port = 0;
};
BOOST_DESCRIBE_STRUCT(RouteLookup, (),
                      (app, port, ambiguous_path, reserved_domain, reserved_for, redirect_to_https,
                       root_redirect, password_app, canary_app, canary_port))

struct Edge {
  HaproxyStatus haproxy;
  Certificates certificates;
  std::vector<ShadowedRoute> shadowed;
  std::vector<RouteOverride> overrides;
  std::vector<EdgeProblem> problems;
  std::vector<EdgeApp> apps;
  Omittable<RouteLookup> lookup = {};  // for the parameters `port`, `host` and `path`
  /// The service ports that accept only clients in `edge.internal_networks`.
  Omittable<std::vector<std::uint64_t>> internal_ports = {};
};
BOOST_DESCRIBE_STRUCT(Edge, (),
                      (haproxy, certificates, shadowed, overrides, problems, apps, lookup,
                       internal_ports))

}  // namespace muster::api
