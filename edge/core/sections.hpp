#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "edge/core/rules.hpp"

namespace muster::edge {

/// The HAProxy configuration for an DedicatedSection. Each non-empty part ends with a newline.
struct SectionText {
  std::string userlist;  // a separate section; empty without AUTH
  std::string frontend;  // lines for each http frontend: see Route::guard
  std::string backend;   // backend lines that precede the servers
};

/// `backend` is the name of the app's backend.
SectionText section_text(const PortRules&, std::string_view backend);

/// Returns the lines of an ACL that matches the clients in `networks`, or nothing without networks.
std::string source_acl_lines(std::string_view name, const std::vector<Prefix>& networks);

/// Returns "  bind 10.0.0.1:80" without a newline, so that options can follow.
std::string listen_line(const IpAddress& address, const std::string& ports);

/// Returns the lines that bind the service port, or nothing unless has_dedicated_bind().
/// `addresses` are the default listen addresses, and `certificates` is the certificate directory.
std::string dedicated_bind_lines(const PortRules&, const std::vector<IpAddress>& addresses,
                                 std::string_view certificates);

}  // namespace muster::edge
