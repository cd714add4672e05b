#pragma once

#include <optional>
#include <string>
#include <vector>

#include "lb/io/kernel/limits.hpp"

namespace muster::lb::nft {

/// Returns the limit of the map that corrects UDP responses, or nothing if none of `tables` has
/// that map. Counting the entries would take quadratic time. The usage is therefore 1 if a flow did
/// not fit within the last minute, and otherwise 0.
std::optional<Limit> read_udp_response_limit(const std::vector<std::string>& tables);

}  // namespace muster::lb::nft
