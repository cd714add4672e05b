#pragma once

#include <filesystem>
#include <string>
#include <vector>

#include "config/config.hpp"

namespace muster::daemon {

/// lb.namespace_folders of earlier runs, kept in the state directory. What was put into the
/// namespaces that they name stays there until somebody takes it away.

/// Those that `config` names no more, the default among them: a run without a state directory may
/// have had that.
std::vector<std::string> former_folders(const Config& config);
/// Adds those of `config`. Waits for the disk; what cannot be written is not remembered.
void remember_folders(const Config& config);
/// After all of them were cleaned up.
void forget_folders(const Config& config);

}  // namespace muster::daemon
