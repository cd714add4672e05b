#pragma once

#include <cstdint>

#include "daemon/config.hpp"

namespace muster::daemon {

/// Sends spdlog's default logger to stderr, one line a message: time in UTC, level, text; or with
/// `format = "json"` one JSON object a line. Control characters in messages are escaped, so that
/// nothing from outside can forge a line. Call it before threads start.
void set_up_logging(const Config::Log& log);

/// Keeps the process running if stderr is closed, or if its reader exits.
void tolerate_closed_log();

/// Returns the number of lines that this process could not write; see DroppingSink.
std::uint64_t dropped_log_lines() noexcept;

}  // namespace muster::daemon
