#pragma once

#include <string>

#include "cli/commands.hpp"

namespace muster::cli {

/// Shows the network policy of all nodes. Returns kTrouble if there is a problem.
int policy(const Target& target);
/// Prints a MUSTER_ALLOW for `app` that includes the callers that were denied or audited.
int suggest_policy(const Target& target, const std::string& app);

}  // namespace muster::cli
