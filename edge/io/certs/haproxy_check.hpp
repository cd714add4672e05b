#pragma once

#include <filesystem>

#include "edge/io/certs/choice.hpp"

namespace muster::edge::certs {

/// Moves the certificates that `haproxy -c` rejects from `choice.served` to `choice.refused`. One
/// of them would prevent HAProxy from starting. Creates temporary files in `state`. Changes nothing
/// if HAProxy cannot be run.
void exclude_rejected_by_haproxy(Choice& choice, const std::filesystem::path& state);

}  // namespace muster::edge::certs
