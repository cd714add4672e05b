#pragma once

#include <compare>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/endpoint.hpp"
#include "base/prefix.hpp"

namespace muster::edge {

/// The frontends that all apps share. Since HAProxy 3.3, no `defaults` section may have the name of
/// a frontend or backend.
inline constexpr std::string_view kHttpFrontend = "muster_http_in";
inline constexpr std::string_view kHttpsFrontend = "muster_https";
inline constexpr std::string_view kAppIdFrontend = "muster_apps";

struct BasicAuth {
  std::string realm;
  std::string user;
  std::string password;  // crypt(3) hash: "$6$…"
  friend auto operator<=>(const BasicAuth&, const BasicAuth&) = default;
};

/// The settings that HAProxy cannot change at run time, and that therefore need a dedicated
/// section. All strings are validated, so section_text() can write them without escaping.
struct DedicatedSection {
  std::optional<BasicAuth> auth;
  std::vector<Prefix> allowed;        // the clients that may connect; empty: all
  std::string strip_path;             // prefix to strip from request paths
  std::string location_path;          // prefix to add to Location headers
  std::string balance;                // "source", "hdr(X-User)"; empty: see PortRules::balance
  std::vector<std::string> settings;  // backend directives translated from templates
  std::vector<std::string> server_options;    // "ssl", "proto h2", "send-proxy"
  std::vector<std::string> closed_frontends;  // shared frontends that must not serve the app
  bool tls_passthrough = false;  // the HTTPS port forwards the hosts' connections undecrypted
  std::string cookie_suffix;     // distinguishes the cookies of sticky apps that share a host

  // These settings apply only to the service port.
  std::optional<IpAddress> bind_address;
  /// A file in the certificate directory, or empty for no TLS.
  std::string certificate;
  std::vector<std::string> bind_options;       // "accept-proxy", "alpn h2,http/1.1"
  std::vector<std::string> frontend_settings;  // "timeout client 1h"

  /// Returns true if the service port needs a dedicated frontend.
  bool has_dedicated_bind() const noexcept {
    return bind_address || !certificate.empty() || !bind_options.empty() ||
           !frontend_settings.empty();
  }
  friend auto operator<=>(const DedicatedSection&, const DedicatedSection&) = default;
};

}  // namespace muster::edge
