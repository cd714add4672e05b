#pragma once

#include <span>

#include "edge/core/validation.hpp"

namespace muster::edge {

/// Runs `haproxy -c` on the main configuration with `fragments`, in a subdirectory of
/// `settings.directory`. Blocks for up to a minute. Returns nothing if the files cannot be written,
/// or if HAProxy is not installed or times out. `ignored` receives the result of ignored_lines().
ValidationResult validate_config(MainSettings settings, std::span<const ConfigFragment> fragments,
                                 std::map<std::string, std::string>* ignored = nullptr);

}  // namespace muster::edge
