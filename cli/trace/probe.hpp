#pragma once

#include <string>
#include <vector>

#include "base/endpoint.hpp"
#include "base/result.hpp"
#include "base/time.hpp"
#include "cli/url.hpp"

namespace muster::cli {

/// How a connection attempt went.
struct Probe {
  bool accepted = false;
  double milliseconds = 0;
  std::string error;   // empty: accepted
  std::string source;  // our own address in it
  bool is_refused = false;
};

inline constexpr Duration kConnectLimit{3000};  // a SYN and one retransmission

/// Connects to each by TCP, all at once, and closes again; blocks for at most `limit`.
std::vector<Probe> connect_to(const std::vector<Endpoint>& targets, Duration limit);

/// Returns "10.0.0.1:80 connected in 1.2 ms", or the endpoint and the error.
std::string describe_connection(const Endpoint& target, const Probe& probe);

/// The address this machine would send from; empty with an error if there is no route. Nothing
/// is sent.
Probe route_to(const Endpoint& target);

/// What the machine's own resolver (resolv.conf, nsswitch) makes of a host name; blocks as long as
/// that is configured to take. Empty: nothing.
std::vector<IpAddress> system_resolve(const std::string& host);

/// Returns the URL's server. A host name is looked up with system_resolve().
std::optional<Endpoint> resolve_url(const Url& url);

/// Parses `ADDRESS:PORT` or `HOST:PORT`. A host name is looked up in /etc/hosts and then in DNS,
/// and IPv4 is preferred. The error is a message for the user.
Result<Endpoint, std::string> resolve_endpoint(const std::string& text);

}  // namespace muster::cli
