#pragma once

// TLS passthrough. While an app requests it, a TCP frontend owns the HTTPS port and looks up the
// route for the SNI name. It forwards the connections of all other hosts to the HTTPS frontend over
// a Unix socket. Without such an app, HTTPS connections do not pay for this hop.

#include <string>
#include <string_view>

#include "edge/core/config_text.hpp"

namespace muster::edge {

/// Returns the SectionText::frontend line that marks a backend as a passthrough target.
std::string passthrough_acl_line(std::string_view backend);

/// Returns the passthrough_acl_line() lines among the frontend lines of all apps.
std::string passthrough_acls(std::string_view frontend_lines);

/// Returns the rules that select a backend in the TCP frontend of the HTTPS port.
std::string passthrough_routing(const MainSettings& settings, const std::string& acls);

/// Returns the backends that passthrough needs.
std::string passthrough_backends(const MainSettings& settings);

/// Returns why no app may use passthrough, or an empty string. HAProxy cannot apply the operator's
/// access rules for requests to connections that it does not decrypt.
std::string passthrough_conflict(const MainSettings& settings);

/// Returns the lines of the operator's HTTP rules that the TCP frontend can apply.
std::string connection_rules(std::string_view rules);

/// Returns the address and options of the HTTPS frontend's `bind` line during passthrough.
std::string termination_bind(const MainSettings& settings);

/// Returns the operator's HTTP rules without the connection rules, which move to the TCP frontend.
/// Tracking rules also remain as session rules, because HTTP rate limits read their counters.
std::string without_connection_rules(std::string_view rules);

/// The HTTPS frontend's rule for a request whose Host header, but not its SNI name, belongs to a
/// passthrough app. Browsers respond to status 421 by opening a new connection.
inline constexpr std::string_view kMisdirectedRule =
    "  use_backend muster_misdirected if passthrough\n";

}  // namespace muster::edge
