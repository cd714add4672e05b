#pragma once

#include <filesystem>
#include <string>
#include <string_view>
#include <vector>

#include "lb/io/driver_choice.hpp"

/// What kind of Linux this is and what it lacks, for `muster check`. `root`: for tests.
namespace muster::host {

enum class Package : std::uint8_t { kernel_modules, certificates, iptables };

/// The command by which this system's package manager installs it, or what else to do where there
/// is none.
std::string how_to_install(Package package, const std::string& kernel,
                           const std::filesystem::path& root = "/");

/// Of what driver `name` needs, the kernel modules that are not installed for `kernel`. Nothing
/// also where that cannot be seen.
std::vector<std::string> absent_modules(std::string_view name, const std::string& kernel,
                                        const std::filesystem::path& root = "/");

/// Its name, its kernel, and whom it believes.
std::vector<lb::Finding> check_system(const std::filesystem::path& root = "/");

/// What has to be installed before driver `name` works: for one that does not.
std::vector<lb::Finding> check_installed(std::string_view name,
                                         const std::filesystem::path& root = "/");

}  // namespace muster::host
