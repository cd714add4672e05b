#pragma once

#include <string>

#include "cli/commands.hpp"

namespace muster::cli {

/// Traces a request through this node's ingress: the route, the certificate, the app and each
/// instance. Returns kTrouble if any step fails.
int trace_url(const Target&, const std::string& text);

}  // namespace muster::cli
