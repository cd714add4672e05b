#pragma once

#include <string>

namespace muster::cli {

/// Returns all configuration keys with their defaults and descriptions, as text for a terminal.
std::string plain_config_reference();

}  // namespace muster::cli
