#pragma once

#include <optional>
#include <string>

#include "base/endpoint.hpp"

namespace muster::edge {

/// Why HAProxy could not listen on an address.
struct BindFailure {
  bool in_use = false;  // otherwise, the address itself is unusable
  std::string reason;
};

/// Binds a socket as HAProxy would, without listening. Without `port`, tests only the address.
/// A permission error is not a failure, because HAProxy may have other privileges.
std::optional<BindFailure> probe_bind(const IpAddress& address, std::optional<Port> port);

}  // namespace muster::edge
