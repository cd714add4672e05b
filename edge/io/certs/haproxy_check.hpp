#pragma once

#include <filesystem>

#include "edge/io/certs/selection.hpp"

namespace muster::edge::certs {

/// Moves the certificates that `haproxy -c` rejects from `selection.served` to
/// `selection.rejected`. A single such certificate would prevent HAProxy from starting. Creates
/// temporary files in the directory `state`. Changes nothing if HAProxy cannot be run.
void exclude_rejected_by_haproxy(Selection& selection, const std::filesystem::path& state);

}  // namespace muster::edge::certs
