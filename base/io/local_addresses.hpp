#pragma once

#include <string_view>
#include <vector>

#include "base/endpoint.hpp"

namespace muster {

/// Returns the addresses of all interfaces except `ignored_interface`; none if the kernel fails.
std::vector<IpAddress> local_addresses(std::string_view ignored_interface = {});

}  // namespace muster
