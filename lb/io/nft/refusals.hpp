#pragma once

#include <cstdint>
#include <map>
#include <utility>

#include "base/endpoint.hpp"
#include "base/result.hpp"

namespace muster::lb::nft {

/// The number of refused connections, by client address and VIP.
using Refusals = std::map<std::pair<IpAddress, Vip>, std::uint64_t>;

/// Reads the counters of all drivers in this network namespace. The kernel drops a counter a minute
/// after its last refusal. A missing table is not an error.
Result<Refusals> read_refusals();

}  // namespace muster::lb::nft
