#pragma once

#include <functional>

#include "daemon/config.hpp"

namespace muster::daemon {

struct Exit {
  /// The process's exit status. The last log line gives the reason for a failure.
  int status = 0;
  /// The daemon stopped only to start again, for example at another address.
  bool restart = false;
};

/// Runs `muster agent` until SIGTERM or SIGINT. The kernel continues load balancing afterwards.
/// `reload` reads the configuration again on SIGHUP; both it and this function may throw
/// ConfigError.
Exit run(Config config, std::function<Config()> reload);

/// Constructs all modules without opening anything. Throws what run() would throw.
void check_modules(Config config);

}  // namespace muster::daemon
