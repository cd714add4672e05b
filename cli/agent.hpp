#pragma once

#include <string>
#include <vector>

/// The commands that construct a daemon. agent.cpp is the only file in cli/ that includes daemon/.
/// `set` holds the `--set` options. Both commands return the exit status and throw ConfigError.
namespace muster::cli {

/// `muster agent`: runs the daemon until it is stopped.
int run_agent(const std::string& config_file, const std::vector<std::string>& set);

/// `muster check-config`: validates the configuration and the files that it names, and changes
/// nothing.
int check_config(const std::string& config_file, const std::vector<std::string>& set);

/// Returns the version and, if known, the revision.
std::string version_line();

}  // namespace muster::cli
