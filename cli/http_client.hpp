#pragma once

// The blocking HTTP client of the commands. Each call takes at most `limit`.

#include <string>
#include <vector>

#include "base/endpoint.hpp"
#include "base/result.hpp"
#include "base/time.hpp"
#include "cli/url.hpp"

namespace muster::cli {

struct HttpReply {
  unsigned status = 0;
  std::string body;      // at most 1 GiB
  std::string location;  // the target of a redirect
  bool is_request_sent = false;
};

/// Errors are those of the connection or the transfer, such as connection_refused and timed_out.
Result<HttpReply> http_get(const Endpoint& server, const std::string& path, Duration limit);

struct PeerCertificate {
  std::vector<std::string> hosts;
  std::string expiry_date;        // empty if the server presented no certificate
  bool valid = false;             // for the requested host, today
  std::string verify_error = {};  // empty if the chain verifies against the system's authorities
};

/// The result of a test request, of which only the response header is read.
struct HttpProbe {
  std::string error = {};  // empty if the server responded
  double milliseconds = 0;
  HttpReply reply = {};
  PeerCertificate certificate = {};  // set after a TLS handshake, even if no response follows
  bool is_refused = false;
};

/// Requests the URL from all servers concurrently, in plain HTTP regardless of its scheme.
std::vector<HttpProbe> probe_http(const std::vector<Endpoint>& servers, const Url& url,
                                  Duration limit);
/// Requests the URL over TLS. Accepts any certificate, in order to describe it.
HttpProbe probe_https(const Endpoint& server, const Url& url, Duration limit);

}  // namespace muster::cli
