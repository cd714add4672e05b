#pragma once

#include <optional>
#include <string>

#include "base/endpoint.hpp"

namespace muster::cli {

/// What a browser makes of a URL.
struct WebRequest {
  bool https = false;
  std::string host;  // lower-case
  Port port;
  std::string path;    // "/" at least
  std::string target;  // the path with what follows it from "?" on

  /// `host`, with the port where it is not the scheme's own.
  std::string host_header() const;
};
std::optional<WebRequest> read_url(const std::string& url);

}  // namespace muster::cli
