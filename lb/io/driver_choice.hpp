#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/preflight_result.hpp"
#include "lb/io/kernel/driver.hpp"

namespace muster::lb {

/// `auto` (nft, or ipvs where the kernel is too old for that), `ipvs`, `nft` or `bpf`.
bool is_driver_name(std::string_view name) noexcept;

/// Opens a driver in the host's kernel. `helper` is the socket of muster-ipset. Errors: those of
/// the driver, Errc::bad_driver and Errc::range_taken.
OpenResult open_driver(std::string_view name, const DriverConfig& config,
                       const std::string& helper = std::string{kIpsetHelper});
/// Binds the arguments of open_driver() for a Balancer.
DriverOpener driver_opener(std::string name, std::string helper = std::string{kIpsetHelper});

/// What this kernel and namespace have for the driver of that name (auto: for the one it would
/// take), and what would mend what they have not. Leaves nothing behind. A driver works if nothing
/// is `missing`.
std::vector<PreflightResult> check_driver(std::string_view name, const DriverConfig& config,
                                          const std::string& helper = std::string{kIpsetHelper});

/// Reports the routes to networks inside the VIP ranges, which load balancing makes unreachable.
/// The daemon ignores these routes, because BGP or a VPN can add one at any time.
std::vector<PreflightResult> check_range_routes(const DriverConfig& config);

/// Like check_driver(), for serving the network namespaces that files in `folders` name, by the
/// helper at `socket` unless this process may enter them itself.
std::vector<PreflightResult> check_namespaces(const std::vector<std::string>& folders,
                                              const std::string& socket);

}  // namespace muster::lb
