#pragma once

#include <span>

#include "edge/core/refused.hpp"

namespace muster::edge {

/// Runs `haproxy -c` on the main configuration with `parts`, in a subdirectory of
/// `settings.folder`. Blocks for up to a minute. Returns no verdict if the files cannot be written,
/// or if HAProxy is not installed or times out.
Verdict validate_config(MainSettings settings, std::span<const OwnPart> parts);

}  // namespace muster::edge
