#pragma once

#include <filesystem>
#include <vector>

#include "base/preflight_result.hpp"

namespace muster::host {

/// Reports the distribution, the kernel release and the system's CA bundle, for `muster check`.
/// `root` is "/" except in tests.
std::vector<PreflightResult> check_system(const std::filesystem::path& root = "/");

}  // namespace muster::host
