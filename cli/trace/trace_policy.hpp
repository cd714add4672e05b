#pragma once

#include <string>

#include "cli/commands.hpp"

namespace muster::cli {

/// `muster trace --from`: shows for each backend of `destination`, a VIP or a container's
/// ADDRESS:PORT, which label allows or denies the app `from`. Sends no packets to the backends.
/// Returns kTrouble if one of them denies it.
int trace_policy(const Target& target, const std::string& from, const std::string& destination);

}  // namespace muster::cli
