#pragma once

#include <cstdint>
#include <filesystem>
#include <string>
#include <string_view>
#include <vector>

#include "base/preflight_result.hpp"

/// Detects the Linux distribution and missing packages, for `muster check`. `root` is "/" except in
/// tests, and `kernel` is a kernel release.
namespace muster::host {

enum class Package : std::uint8_t { kernel_modules, certificates, iptables };

/// Returns the command that installs the package, or other advice if there is no package manager.
std::string install_command(Package package, const std::string& kernel,
                            const std::filesystem::path& root = "/");

/// Returns the kernel modules that a load balancer driver needs and that are not installed. Returns
/// none if the list of installed modules is unavailable, as in a container.
std::vector<std::string> missing_modules(std::string_view driver, const std::string& kernel,
                                         const std::filesystem::path& root = "/");

/// Reports the distribution, the kernel release and the system's CA bundle.
std::vector<PreflightResult> check_system(const std::filesystem::path& root = "/");

/// Reports the packages that are missing for a load balancer driver that does not work.
std::vector<PreflightResult> check_driver_packages(std::string_view driver,
                                                   const std::filesystem::path& root = "/");

}  // namespace muster::host
