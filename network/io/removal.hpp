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

/// Joins the first three words, and appends the number of remaining words.
std::string some_of(const std::vector<std::string>& words);

}  // namespace muster::network
