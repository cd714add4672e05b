#pragma once

#include <compare>
#include <optional>
#include <string>
#include <vector>

#include "base/endpoint.hpp"
#include "base/prefix.hpp"

namespace muster::edge {

struct BasicAuth {
  std::string realm;
  std::string user;
  std::string password;  // crypt(3) hash: "$6$…"
  friend auto operator<=>(const BasicAuth&, const BasicAuth&) = default;
};

/// The settings that HAProxy cannot change at run time, and that therefore need a dedicated
/// section. All strings are validated, so section_text() can write them without escaping.
struct OwnSection {
  std::optional<BasicAuth> auth;
  std::vector<Prefix> allowed;        // the clients that may connect; empty: all
  std::string cut_path;               // prefix to strip from request paths
  std::string location_path;          // prefix to add to Location headers
  std::string balance;                // "source", "hdr(X-User)"; empty: see PortRules::balance
  std::vector<std::string> settings;  // backend directives translated from templates

  // These settings apply only to the service port.
  std::optional<IpAddress> bind_address;
  /// A file in the certificate directory, or empty for no TLS.
  std::string certificate;
  std::vector<std::string> bind_options;  // "accept-proxy", "alpn h2,http/1.1"

  /// Returns true if the service port needs a dedicated frontend.
  bool has_own_bind() const noexcept {
    return bind_address || !certificate.empty() || !bind_options.empty();
  }
  friend auto operator<=>(const OwnSection&, const OwnSection&) = default;
};

}  // namespace muster::edge
