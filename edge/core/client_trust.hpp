#pragma once

// The HAProxy rules that depend on who the client is: an internal client may bypass the routes, and
// a trusted proxy may set the forwarding headers.

#include <string>
#include <vector>

#include "base/prefix.hpp"

namespace muster::edge {

struct ClientTrust {
  /// The node's own addresses are internal too.
  std::vector<Prefix> internal_networks;
  std::vector<Prefix> trusted_proxies;
  friend bool operator==(const ClientTrust&, const ClientTrust&) = default;
};

/// Returns the frontend rules that respond with 403 to a client that is not internal.
std::string internal_only_http_lines(const ClientTrust&);

/// Returns the frontend rules that close the connection of a client that is not internal, if the
/// HAProxy condition `is_restricted` holds.
std::string internal_only_tcp_lines(const ClientTrust&, const std::string& is_restricted);

/// Returns the frontend rules that recognize a trusted proxy. They run once for each connection,
/// after its PROXY header, and before a `set-src` rule can replace the address.
std::string proxy_detection_lines(const ClientTrust&);

/// The rules with which a frontend deletes the scheme and host that a client claims.
struct FrontendHeaderRules {
  std::string session;  // includes proxy_detection_lines()
  std::string request;  // must precede all rules that read or set these headers
};
/// `is_always_http` means that no file can put the frontend into TCP mode. It saves one rule for
/// each request.
FrontendHeaderRules frontend_header_rules(const ClientTrust&, bool is_always_http);

/// Returns the backend rules that delete the address that a client claims, which the operator's
/// `set-src` rules have read by then. Behind a TCP frontend, they also do the work of
/// frontend_header_rules().
std::string backend_header_lines(const ClientTrust&);

}  // namespace muster::edge
