#pragma once

#include <compare>
#include <string>
#include <string_view>

#include "base/endpoint.hpp"
#include "base/result.hpp"

namespace muster::http {

/// Where one server is asked: a Mesos master, an agent, a Marathon.
struct Url {
  bool tls = false;
  std::string host;  // a name or an address, without brackets
  Port port;
  std::string path = {};  // prefix of all requests, without a trailing slash

  /// Parses `http://host:port`, `https://[v6]:port`; a path other than "/" is refused, and so is
  /// zk://. The error is one sentence for the person who wrote the configuration.
  static Result<Url, std::string> parse(std::string_view text);
  /// Parses the URL of a server that may be behind a reverse proxy. It can have a path, and the
  /// port defaults to that of the scheme.
  static Result<Url, std::string> parse_with_path(std::string_view text);

  friend auto operator<=>(const Url&, const Url&) = default;
};

/// `https://host:port`, as parse() takes it.
std::string to_string(const Url&);

/// As whom, and how it is told that the other end is who it should be.
struct Access {
  std::string basic_user;  // both empty: no Basic authentication
  std::string basic_secret;
  std::string bearer_token;  // used instead of Basic where it is set; or DC/OS's `token=…`
  std::string secret_file;   // whose first line, read anew, goes over basic_secret; empty: none
  std::string token_file;    // and over bearer_token
  std::string ca_file;       // PEM; empty: the system's certificates
  std::string cert_file;     // PEM, shown to a server that asks; empty: none
  std::string key_file;      // PEM, its key
};

}  // namespace muster::http
