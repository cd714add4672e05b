#pragma once

#include <cstddef>

#include "base/result.hpp"
#include "lb/io/bpf/kernel.hpp"
#include "lb/io/kernel/driver.hpp"

namespace muster::lb::bpf {

/// Ends the udp sockets that were connected through one of these Vips to a backend that it has no
/// more: their owner's next call fails (ECONNABORTED), and whoever connects again gets another.
/// A socket that is not connected needs nothing: each datagram is balanced anew. Returns how many
/// there were. Errors: EOPNOTSUPP where the kernel lacks CONFIG_INET_UDP_DIAG or
/// CONFIG_INET_DIAG_DESTROY.
Result<std::size_t> destroy_stale_sockets(const Maps& maps, const StaleJudge& judge);

/// The same for all that `dialled` (Maps) names, whatever their backend.
Result<std::size_t> destroy_all_sockets(const UniqueFd& dialled);

}  // namespace muster::lb::bpf
