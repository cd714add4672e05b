#pragma once

#include <string>
#include <vector>

#include "base/endpoint.hpp"
#include "base/time.hpp"
#include "cli/trace/web_request.hpp"

namespace muster::cli {

/// What a client from outside gets of HAProxy itself.
struct Reception {
  std::string error;  // why there is no answer; empty: there is one
  unsigned status = 0;
  std::string location;  // where the client is sent to
  double milliseconds = 0;

  // Of the certificate, if the request is for https and a connection came about.
  std::vector<std::string> hosts;
  std::string ends;   // the day
  bool fits = false;  // it is for the host, today
};

/// Sends the request to a HAProxy, as a browser would: blocks for `limit` at most. Any certificate
/// will do.
Reception knock(const Endpoint& haproxy, const WebRequest& request, Duration limit);

}  // namespace muster::cli
