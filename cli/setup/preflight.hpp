#pragma once

#include <functional>
#include <string>
#include <vector>

#include "cli/setup/network_install.hpp"
#include "config/config.hpp"
#include "lb/io/driver_choice.hpp"

namespace muster::cli {

/// Returns the options of `muster network` that come from the configuration.
NetworkOptions network_options(const config::Config&);
/// Checks whether containers can start and communicate on this node, and includes the running
/// daemon's overlay problems. Returns nothing if no network is configured.
std::vector<PreflightResult> check_networks(const config::Config&);

/// `muster check`: prints what this machine lacks and what would mend it. Returns 1 if the daemon
/// could not serve here. Calls `check_config` for the warnings if the file exists.
int preflight(const std::string& config_file, bool json,
              const std::function<std::vector<std::string>()>& check_config);

}  // namespace muster::cli
