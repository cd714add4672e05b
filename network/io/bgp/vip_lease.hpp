#pragma once

#include <cstddef>

#include "base/endpoint.hpp"
#include "base/result.hpp"

/// Maintains the addresses of vip_lease_address(). The functions can wait for the kernel's routing
/// lock, so do not call them on the control thread.
namespace muster::network {

/// Creates the lease, or restarts its lifetime.
Result<void> renew_vip_lease(Family family);

/// Deletes the lease. Returns the number of deleted addresses, which is 0 if there was no lease.
Result<std::size_t> revoke_vip_lease(Family family);

}  // namespace muster::network
