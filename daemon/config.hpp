#pragma once

#include "config/config.hpp"
#include "config/startup.hpp"

namespace muster::daemon {

using config::Config;
using config::ConfigError;
using config::Unavailable;

}  // namespace muster::daemon
