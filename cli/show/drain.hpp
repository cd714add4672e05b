#pragma once

#include <filesystem>
#include <string>
#include <vector>

namespace muster::cli {

struct DrainOptions {
  std::vector<std::string> tasks;  // task IDs
  std::string framework;           // a name or an ID; empty matches any framework
  std::filesystem::path socket;    // the daemon's control socket
  bool json = false;
};

/// Stops new connections to the tasks on all nodes. Returns kFailed if a task could not be drained,
/// and kTrouble if a node does not apply the change.
int drain(const DrainOptions& options);
/// Undoes drain(), with the same exit statuses.
int undrain(const DrainOptions& options);

}  // namespace muster::cli
