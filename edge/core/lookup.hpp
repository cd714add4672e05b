#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "edge/core/routes.hpp"

namespace muster::edge {

// Generates the HAProxy rules that look up a route. Routes::zones() and Routes::paths() are stored
// as kZonesMap and kPathsMap, with one key and value per line.
//
// Most hosts route every path to one app. These hosts are also in kHostsMap, or in kTlsHostsMap if
// they redirect to HTTPS, so their requests need a single lookup.

inline constexpr std::string_view kZonesMap = "zones.map";
inline constexpr std::string_view kPathsMap = "paths.map";
inline constexpr std::string_view kHostsMap = "hosts.map";
inline constexpr std::string_view kTlsHostsMap = "tls_hosts.map";

/// No backend has this name, so HAProxy responds with status 503 or closes the connection.
inline constexpr std::string_view kNoBackend = "none";

/// Returns a route's map value. `backend`, `guard` and `canary` are the backend names of Route::to,
/// Route::guard and Route::canary. The value of a simple route is only the backend name.
std::string route_text(const Route&, std::string_view backend, std::string_view guard = {},
                       std::string_view canary = {});

/// Returns the host if `entry` is its only route and needs nothing but a backend and an optional
/// HTTPS redirect. Otherwise returns an empty string.
std::string_view single_route_host(const std::map<std::string, Route>& paths,
                                   std::map<std::string, Route>::const_iterator entry);

/// The outcome of route_lookup_lines() for one request.
struct Lookup {
  /// Null if no rule matches. Route::to has no app for an unused host in a reserved domain.
  const Route* route = nullptr;
  bool is_ambiguous = false;  // the request gets status 400 because of its path
  bool is_challenge = false;  // an ACME challenge, which is never redirected
};

/// Evaluates the rules of route_lookup_lines(). `host` may include a port.
Lookup look_up(const Routes::Tables&, std::string_view host, std::string_view path, bool tls);

struct RedirectPorts {
  std::uint16_t http = 80;
  std::uint16_t https = 443;
};

/// Returns the frontend rules that store a request's route_text() in txn.route, and reject
/// ambiguous paths. Without `tls`, they also redirect to HTTPS if the route requires it.
std::string route_lookup_lines(std::string_view directory, bool tls = false,
                               RedirectPorts ports = {});

/// Returns the TCP rules that store the route of the TLS server name and the path "/" in txn.route.
std::string sni_lookup_lines(std::string_view directory);

/// Returns the rules that apply txn.route. They must follow the SectionText::frontend lines.
/// `backend_rules` are `use_backend` rules that take precedence.
std::string route_dispatch_lines(std::string_view backend_rules = {});

}  // namespace muster::edge
