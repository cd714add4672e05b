#pragma once

#include <cstdint>
#include <set>

#include "base/io/netlink.hpp"
#include "base/result.hpp"

namespace muster::lb::relay {

/// Returns the values, in milliseconds, that `ct expiration` can have just after conntrack has
/// refreshed an entry. They follow from the host's timeouts and those of all timeout policies. Zero
/// is left out, because nft 1.0.6 cannot list it. Errors are the kernel's.
Result<std::set<std::uint32_t>> read_refresh_times(netlink::Socket& netfilter);

}  // namespace muster::lb::relay
