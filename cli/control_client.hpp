#pragma once

#include <filesystem>

#include "api/control.hpp"
#include "base/result.hpp"
#include "cli/ask.hpp"

namespace muster::cli {

/// Sends one request to the daemon's control socket, and waits a few seconds for the response. A
/// refusal by the daemon is an error, too.
Result<boost::json::value, AskError> ask_control(const std::filesystem::path& path,
                                                 const api::ControlRequest& request);

}  // namespace muster::cli
