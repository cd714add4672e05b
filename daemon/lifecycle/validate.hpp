#pragma once

#include <functional>
#include <string>
#include <vector>

#include "daemon/config.hpp"

namespace muster::daemon {

/// Performs the checks of a start that need no sockets: reads secrets and keys, and finds the
/// driver. `check-config` and reloads call it, so that they accept exactly what a start accepts.
/// Throws ConfigError for a permanent error, and passes each temporary one, such as a missing file,
/// to `warn`.
void try_start(const Config& config, const std::function<void(const std::string&)>& warn);

/// Returns an error for each CA bundle without certificates. Such a file does not prevent a start,
/// because the daemon can still serve its saved state.
std::vector<std::string> ca_bundle_errors(const Config& config);

/// Passes to `warn` an error for each HTTP or gossip port of `next` that cannot be opened.
void try_listeners(const Config& running, const Config& next,
                   const std::function<void(const std::string&)>& warn);

/// Returns a warning for each HTTP or gossip listen address that this host does not have.
std::vector<std::string> absent_listen_addresses(const Config& config);

/// For a reload: passes to `warn` the errors that a start with `next` would find only when it opens
/// its sockets and its load balancer driver.
void try_restart(const Config& running, const Config& next,
                 const std::function<void(const std::string&)>& warn);

/// Throws ConfigError if gossip would listen on a non-loopback address without a key.
void require_gossip_key(const Config& config);

}  // namespace muster::daemon
