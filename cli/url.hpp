#pragma once

#include <optional>
#include <string>

#include "base/endpoint.hpp"

namespace muster::cli {

/// An HTTP or HTTPS URL, normalized as a browser would normalize it.
struct Url {
  bool https = false;
  std::string host;  // in lowercase; an IPv6 address keeps its brackets
  Port port;
  bool has_port = false;    // otherwise `port` is the scheme's default
  std::string path = {};    // at least "/"
  std::string target = {};  // the path and the query string

  /// Returns the host, and the port unless it is the scheme's default.
  std::string host_header() const;
};

/// Returns nothing if the text is not a valid URL. The scheme defaults to http.
std::optional<Url> parse_url(const std::string& text);

}  // namespace muster::cli
