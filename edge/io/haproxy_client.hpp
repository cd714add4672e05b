#pragma once

#include <string>
#include <string_view>

#include "base/result.hpp"
#include "base/time.hpp"

namespace muster::edge {

/// HAProxy counts as unresponsive after this time.
inline constexpr Duration kSocketTimeout{3'000};

/// Sends one line to an HAProxy socket and returns the complete response. Blocks for up to `limit`,
/// so call it on a worker thread. Errors: those of connect(2), and timed_out.
Result<std::string> query_socket(const std::string& socket, std::string_view line,
                                 Duration limit = kSocketTimeout);

/// Returns true if no process, not even an unresponsive one, listens on the socket.
bool has_no_listener(const std::string& socket);

}  // namespace muster::edge
