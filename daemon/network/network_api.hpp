#pragma once

#include <string>
#include <vector>

#include "api/networks.hpp"
#include "daemon/http/responses.hpp"
#include "daemon/network/network_status.hpp"

namespace muster::daemon {

/// The body of /v1/networks.
api::Networks describe_networks(const NetworkStatus& status,
                                const std::vector<std::string>& problems);

}  // namespace muster::daemon
