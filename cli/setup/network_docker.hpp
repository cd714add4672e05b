#pragma once

#include <string>

#include "cli/setup/network_install.hpp"
#include "network/core/node_file.hpp"

namespace muster::cli {

/// Returns the shell command that creates a Docker network on Docker's half of this node's subnet.
/// `network` must have a subnet. `engine` is Docker's major version, or 0 if unknown.
std::string docker_command(const network::NodeNetwork& network, int engine);

/// Prints that command for the network `name`. Returns kFailed if the network has no range for
/// Docker, has no subnet yet, or other containers use the range.
int network_docker(const NetworkOptions& options, const std::string& name);

}  // namespace muster::cli
