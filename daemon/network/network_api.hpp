#pragma once

#include <string>
#include <vector>

#include "daemon/http/responses.hpp"
#include "daemon/network/network_status.hpp"

namespace muster::daemon {

/// The body of /v1/networks.
json::object networks_json(const NetworkStatus& status, const std::vector<std::string>& problems);

}  // namespace muster::daemon
