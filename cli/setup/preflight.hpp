#pragma once

#include <string>
#include <vector>

#include "cli/setup/network_install.hpp"
#include "config/config.hpp"
#include "lb/io/driver_choice.hpp"

namespace muster::daemon {

/// What is said beside the configuration: by the environment, and by `set` of the command line.
Overrides overrides(const std::vector<std::string>& set);

/// The configuration of a file; the defaults where it is wrong or not for this user to read, and
/// where there is none the defaults with what is said beside it.
Config config_or_defaults(const std::string& path, const std::vector<std::string>& set);

/// Where the daemon of this machine answers, as far as its configuration could be read.
Endpoint http_address(const Config&);

/// `muster check-config`: throws ConfigError for what is wrong, also with the files that it names.
/// Changes nothing. Returns the exit status.
int check_config(const std::string& path, const std::vector<std::string>& set);

/// What `muster network` goes by.
cli::NetworkOptions network_options(const Config&);
/// Checks whether containers can start and communicate on this node, and includes the running
/// daemon's overlay problems. Returns nothing if no network is configured.
std::vector<lb::Finding> check_networks(const Config&);

/// `muster check`: prints what this machine lacks and what would mend it. Returns 1 if the daemon
/// could not serve here.
int preflight(const std::string& config_file);

}  // namespace muster::daemon
