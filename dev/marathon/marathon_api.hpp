#pragma once

#include <string>

#include "dev/marathon/marathon_state.hpp"
#include "dev/mesos/master_api.hpp"

namespace muster::dev {

/// The time until the standby is elected and the former leader has restarted.
inline constexpr double kElectionSeconds = 0.5;

struct MarathonIdentity {
  std::string framework_id;
  std::string leader;       // "host:port"
  std::string credentials;  // "user:password" for Basic authentication; empty disables it
  bool stand_ins = false;   // stand-in servers replace the commands of deployed apps
};

/// Returns the leader's response, independent of the transport, and applies the request's change.
ApiResponse marathon_response(const ApiRequest& request, Marathon& marathon,
                              const MarathonIdentity& identity, WallTime now);

/// Returns the response of the standby at address `self`. It proxies requests to the leader, but
/// redirects the event stream.
ApiResponse standby_response(const ApiRequest& request, Marathon& marathon,
                             const MarathonIdentity& identity, const std::string& self,
                             WallTime now);
/// Returns how long a successful DELETE /v2/leader leaves Marathon without a leader, or nothing if
/// the request's `seconds` is invalid.
std::optional<double> election_seconds(const std::string& target);

ApiResponse json_response(int status, std::string body);
ApiResponse message_response(int status, std::string_view text);
ApiResponse not_found_response(const std::string& id, bool is_pod);
/// `feature` names what the emulator lacks, such as a method and a path.
ApiResponse unsupported_response(int status, const std::string& feature);
/// Returns true if `path` is the ID of an existing app, followed by `/resource` or `/resource/...`.
bool is_app_resource(const Marathon& marathon, const std::string& path,
                     const std::string& resource);
/// Returns the decoded value of a query parameter, or an empty string.
std::string query_value(const std::string& target, std::string_view name);
/// Returns the 401 response for missing or wrong credentials.
ApiResponse unauthorized(const ApiRequest& request);

/// Returns an HTML error page like those of Jetty, Marathon's web server.
ApiResponse jetty_error(int status, const std::string& target, const std::string& reason);

/// Returns true if the `event_type` filters in the request target select this event.
bool wants_event(const std::string& target, std::string_view event);

}  // namespace muster::dev
