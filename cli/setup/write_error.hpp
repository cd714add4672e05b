#pragma once

#include <filesystem>

#include "base/result.hpp"
#include "cli/ask.hpp"

namespace muster::cli {

/// Prints why a system file could not be written. Returns kFailed.
inline int report_write_error(const std::filesystem::path& path, const ErrorCode& error) {
  return complain("cannot write " + path.string() + ": " + error.message() +
                  "; this command requires root");
}

}  // namespace muster::cli
