#pragma once

#include <functional>
#include <string>

#include "daemon/config.hpp"

namespace muster::daemon {

/// What a start does with a configuration that was read, before it opens anything: secrets and keys
/// are read, and drivers found. Whoever checks a configuration, or takes a new one while it runs,
/// calls this, so that what passes is what starts. Throws ConfigError for what would end every
/// start; what is merely not there yet is given to `later`, a line each.
void try_start(const Config& config, const std::function<void(const std::string&)>& later);

/// For a reload: reports to `later` what a start with `next` would find only when it opens its
/// sockets and its load balancer driver.
void try_restart(const Config& running, const Config& next,
                 const std::function<void(const std::string&)>& later);

/// Throws ConfigError where gossip would have to listen beyond loopback without a key.
void require_gossip_key(const Config& config);

}  // namespace muster::daemon
