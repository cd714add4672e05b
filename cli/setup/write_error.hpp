#pragma once

#include <cerrno>
#include <cstring>
#include <filesystem>

#include "cli/ask.hpp"

namespace muster::cli {

/// Prints why a system file could not be written, according to errno. Returns kFailed.
inline int report_write_error(const std::filesystem::path& path) {
  return complain("cannot write " + path.string() + ": " + std::strerror(errno) +
                  "; this command requires root");
}

}  // namespace muster::cli
