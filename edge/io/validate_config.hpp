#pragma once

#include <span>

#include "edge/core/validation.hpp"

namespace muster::edge {

/// Runs `haproxy -c` on the main configuration with `fragments`, in a subdirectory of
/// `settings.directory`. Blocks for up to a minute. Returns nothing if the files cannot be written,
/// or if HAProxy is not installed or times out.
ValidationResult validate_config(MainSettings settings, std::span<const ConfigFragment> fragments);

}  // namespace muster::edge
