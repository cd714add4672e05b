#pragma once

#include "base/io/netlink.hpp"
#include "lb/io/kernel/driver.hpp"

namespace muster::lb {

/// The result's `driver` is an NftWriter. The sockets come from `source`, or else from the calling
/// thread's namespace.
///
/// `only_vip` is for inspection, and needs `check_only`. A read then validates the tables as usual,
/// but returns only the selector and slots of that VIP.
OpenResult open_nft_driver(const DriverConfig& config, netlink::Source* source = nullptr,
                           std::optional<Vip> only_vip = {});

/// Returns the number of the driver's tables in the kernel.
Result<std::size_t> count_nft_tables(const std::string& table);

/// Removes the driver's routes and tables, and returns a description of each.
Result<std::vector<std::string>> clean_up_nft(const std::string& table,
                                              netlink::Source* source = nullptr);
/// Removes the tables named `table`, and returns `removed` with their descriptions appended.
Result<std::vector<std::string>> remove_nft_tables(netlink::Socket& nft, const std::string& table,
                                                   std::vector<std::string> removed = {});

}  // namespace muster::lb
