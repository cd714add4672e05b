#pragma once

#include <filesystem>
#include <string>
#include <vector>

#include "cli/commands.hpp"

namespace muster::cli {

struct DrainOptions {
  std::vector<std::string> tasks;  // task IDs
  std::string node;                // an address or a Mesos agent ID; replaces `tasks`
  std::string framework;           // a name or an ID; empty matches any framework
  std::filesystem::path socket;    // the daemon's control socket
};

/// Stops new connections to the tasks on all nodes. Returns kFailed if a task could not be drained,
/// and kTrouble if a node does not apply the change. Warns if an app has no usable task left.
int drain(const Target& target, const DrainOptions& options);
/// Undoes drain(), with the same exit statuses.
int undrain(const Target& target, const DrainOptions& options);

}  // namespace muster::cli
