#pragma once

#include <functional>

#include "daemon/config.hpp"

namespace muster::daemon {

/// Runs `muster agent` until SIGTERM or SIGINT, and returns the process's exit status. The last log
/// line gives the reason for a failure. The kernel continues load balancing afterwards. `load`
/// reads the configuration again; both it and this function may throw ConfigError.
int run(Config config, const std::function<Config()>& load);

/// Constructs all modules without opening anything. Throws what run() would throw.
void check_modules(Config config);

}  // namespace muster::daemon
