#pragma once

#include <cstdint>
#include <string_view>

#include "base/endpoint.hpp"

namespace muster::lb {

/// Counts the ports from `first` to `last` that `reserved` lists. It has the format of
/// net.ipv4.ip_local_reserved_ports, in which the kernel prints no overlapping ranges.
std::uint64_t count_reserved_ports(std::string_view reserved, std::uint64_t first,
                                   std::uint64_t last);

/// Returns true if a new socket in the calling thread's network namespace gets no source port,
/// whatever its destination.
bool lacks_source_ports(Protocol protocol);

}  // namespace muster::lb
