#pragma once

#include <string>

namespace muster::testing {

/// Returns the socket path of muster-ipset for the calling thread's network namespace. Like
/// systemd, it starts the helper on the first connection, and again after a kill. The helper stops
/// when this process exits, or when four newer namespaces have helpers.
std::string ipset_helper();

/// Kills the helper of the calling thread's namespace, as the OOM killer would.
void kill_ipset_helper();

}  // namespace muster::testing
