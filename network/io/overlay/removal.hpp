#pragma once

#include <string>
#include <vector>

#include "base/result.hpp"

namespace muster::network {

struct Removal {
  std::vector<std::string> removed;  // descriptions, such as `tunnel muster0`
  /// The interfaces of running containers. If there are any, nothing was removed.
  std::vector<std::string> users;
};

/// Removes the tunnel, its routes and the container rules from this namespace, unless a container
/// (including a Docker container) still uses them. Errors are the kernel's.
Result<Removal> remove_from_kernel();

/// Formats a list for a message, with at most three items: `a, b, c and 2 more`.
std::string abbreviated_list(const std::vector<std::string>& words);

}  // namespace muster::network
