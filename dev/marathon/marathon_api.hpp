#pragma once

#include <string>

#include "dev/marathon/marathon_state.hpp"
#include "dev/mesos/master_api.hpp"

namespace muster::dev {

struct MarathonIdentity {
  std::string framework_id;
  std::string leader;       // "host:port"
  std::string credentials;  // "user:password" for Basic authentication; empty: nobody is asked
};

/// What Marathon answers, whatever the transport. Definitions are changed with muster-dev's own
/// commands, so only GET is known.
ApiResponse marathon_answer(const ApiRequest& request, const Marathon& marathon,
                            const MarathonIdentity& identity);

/// What one that does not lead answers, at `self`: it asks the leader, but for events, to which it
/// sends the client.
ApiResponse standby_answer(const ApiRequest& request, const Marathon& marathon,
                           const MarathonIdentity& identity, const std::string& self);
/// To a client without credentials, or with wrong ones.
ApiResponse unauthorized(const ApiRequest& request);

/// A page of the web server itself, which speaks HTML where the API has no say.
ApiResponse jetty_error(int status, const std::string& target, const std::string& reason);

/// Whether a stream that asked for `target` gets this event.
bool wants_event(const std::string& target, std::string_view event);

}  // namespace muster::dev
