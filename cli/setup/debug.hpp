#pragma once

#include <filesystem>
#include <string>
#include <vector>

#include "cli/commands.hpp"
#include "config/config.hpp"

namespace muster::cli {

struct DebugOptions {
  std::filesystem::path output;  // empty: a new file in the current folder; "-": stdout
  std::string version;
  config::Config config;      // the daemon's, which says where its secrets are
  std::string configuration;  // the same, as people read it
};

/// Writes what a bug report needs into one text file that only its owner reads, without secrets.
/// What cannot be had is named there, and is no failure.
int debug(const Target&, const DebugOptions&);

/// Passwords, tokens and keys out of the files that the configuration names, as far as this user
/// may read them, and out of its URLs.
std::vector<std::string> secrets_of(const config::Config&);

}  // namespace muster::cli
