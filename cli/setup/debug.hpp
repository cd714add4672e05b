#pragma once

#include <filesystem>
#include <string>

#include "cli/commands.hpp"
#include "config/config.hpp"

namespace muster::cli {

struct DebugOptions {
  std::filesystem::path output;  // empty: a new file in the current directory; "-": stdout
  std::string version;
  config::Config config;      // lists the files whose secrets are redacted
  std::string configuration;  // the effective configuration as text
};

/// Writes diagnostics for a bug report to a text file that only its owner can read, with secrets
/// redacted. A part that cannot be collected is noted in the file, and does not fail the command.
int debug(const Target&, const DebugOptions&);

}  // namespace muster::cli
