#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "base/endpoint.hpp"

namespace muster::lb {

/// The TCP connections of one network namespace to one VIP.
struct ConnectionSample {
  /// Counts connection attempts. It is 0 after a minute without any, and then starts again.
  std::uint64_t attempts = 0;
  /// The age of each open connection, by backend.
  std::map<Endpoint, std::vector<std::uint16_t>> ages_seconds = {};
};

/// Omits idle VIPs.
using ConnectionSamples = std::map<Vip, ConnectionSample>;

using OpenCounts = std::map<Endpoint, std::uint64_t>;

}  // namespace muster::lb
