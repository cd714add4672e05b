#pragma once

#include <optional>
#include <string>

#include "base/endpoint.hpp"
#include "edge/core/node_probes.hpp"

namespace muster::edge {

/// Binds a socket as HAProxy would, without listening. Without `port`, tests only the address.
/// A permission error is not a failure, because HAProxy may have other privileges.
std::optional<BindFailure> probe_bind(const IpAddress& address, std::optional<Port> port);

}  // namespace muster::edge
