#pragma once

#include <string>

#include "cli/commands.hpp"
#include "cli/trace/trace_report.hpp"

namespace muster::cli {

/// `muster trace --from`: shows for each backend of `destination`, a VIP or a container's
/// ADDRESS:PORT, which label allows or denies the app `from`. Sends no packets to the backends.
/// Returns kTrouble if one of them denies it.
int trace_policy(const Target& target, const std::string& from, const std::string& destination);

/// Reports whether network policy lets this node's processes connect to the endpoints, and marks a
/// denial with `denied`. Returns true if it denies one of them.
bool check_node_policy(const Target& target, const std::vector<std::string>& endpoints,
                       const std::string& protocol, Verdict denied, TraceReport& report);

}  // namespace muster::cli
