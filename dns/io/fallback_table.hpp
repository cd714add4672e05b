#pragma once

#include <cstddef>
#include <span>

#include "base/prefix.hpp"
#include "base/result.hpp"
#include "dns/core/resolv_conf.hpp"

namespace muster::dns {

/// Maintains the nftables table `inet muster_dns`. musl sends each query to all name servers, and
/// accepts the first response, which can be a fallback's NXDOMAIN for a cluster name. The table
/// drops the copies for the fallbacks. It drops nothing while muster's sockets are closed, so it is
/// harmless after a crash. A container outside `recursion_from` keeps its copies, because muster
/// refuses its external names.
///
/// Removes the table if `setup` is empty. Returns the number of tables changed. Errors are the
/// kernel's.
Result<std::size_t> reconcile_fallback_table(const FallbackSetup& setup,
                                             std::span<const Prefix> recursion_from = {});

/// Removes that table, and those of bypass_table.hpp. Returns the number of tables removed.
Result<std::size_t> remove_dns_tables();

}  // namespace muster::dns
