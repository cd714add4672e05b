#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/preflight_result.hpp"
#include "lb/io/kernel/driver.hpp"

namespace muster::lb {

/// `auto` (nft, or ipvs where the kernel is too old for that), `ipvs`, `nft` or `bpf`.
bool is_driver_name(std::string_view name) noexcept;

/// The driver of that name; its open() says whether this kernel can.
///
/// If the other driver has served before, it goes on serving until this one has all of the
/// cluster's state in place, and is removed then: no connection notices. Connections that stand
/// stay: IPVS's services wait for theirs to end. `helper`: where muster-ipset listens. Errors:
/// Errc::bad_driver; of its open() also Errc::range_taken.
Result<std::unique_ptr<Driver>> make_driver(std::string_view name,
                                            const std::string& table = "muster",
                                            const std::string& helper = std::string{kIpsetHelper});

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
