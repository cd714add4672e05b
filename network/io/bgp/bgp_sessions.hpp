#pragma once

#include <vector>

#include "base/result.hpp"
#include "network/core/bgp.hpp"

namespace muster::network {

struct BgpSessions {
  std::vector<BgpPeer> up = {};
  std::vector<BgpPeer> down = {};
  bool has_listener = false;  // a process listens on the BGP port
};

/// Determines the state of the sessions with `peers` from the kernel's TCP sockets. Unlike BIRD's
/// control socket, which would also allow reconfiguring BIRD, this needs no privileges.
///
/// A session is up if both sides have sent data on an open connection. A BGP speaker closes the
/// connection as soon as it rejects its peer or the hold time expires (RFC 4271, section 6).
Result<BgpSessions> read_bgp_sessions(const std::vector<BgpPeer>& peers);

}  // namespace muster::network
