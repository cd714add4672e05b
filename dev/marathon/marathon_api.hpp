#pragma once

#include <string>

#include "dev/marathon/marathon_state.hpp"
#include "dev/mesos/master_api.hpp"

namespace muster::dev {

struct MarathonIdentity {
  std::string framework_id;
  std::string leader;       // "host:port"
  std::string credentials;  // "user:password" for Basic authentication; empty disables it
};

/// Returns the leader's response, independent of the transport. Only GET is supported, because apps
/// are changed through muster-dev's commands.
ApiResponse marathon_response(const ApiRequest& request, const Marathon& marathon,
                              const MarathonIdentity& identity);

/// Returns the response of the standby at address `self`. It proxies requests to the leader, but
/// redirects the event stream.
ApiResponse standby_response(const ApiRequest& request, const Marathon& marathon,
                             const MarathonIdentity& identity, const std::string& self);
/// Returns the 401 response for missing or wrong credentials.
ApiResponse unauthorized(const ApiRequest& request);

/// Returns an HTML error page like those of Jetty, Marathon's web server.
ApiResponse jetty_error(int status, const std::string& target, const std::string& reason);

/// Returns true if the `event_type` filters in the request target select this event.
bool wants_event(const std::string& target, std::string_view event);

}  // namespace muster::dev
