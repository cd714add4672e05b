#pragma once

#include <optional>
#include <string>
#include <vector>

#include "daemon/policy/local_policy.hpp"

/// A container is closed if policy ignores its MUSTER_ALLOW, because its labels are invalid or in
/// doubt. Default deny is the operator's choice, so it does not count here.
namespace muster::daemon {

struct ClosedContainer {
  IpAddress address;
  std::string cause;  // completes "is closed, because"
  std::string fix;
};

/// Returns nothing if this node has no closed container at the address. It ignores the mode.
std::optional<ClosedContainer> find_closed_container(const LocalPolicy& local,
                                                     const IpAddress& address);
std::vector<ClosedContainer> closed_containers(const LocalPolicy& local);
/// Returns a problem for each app that has a closed container.
std::vector<std::string> describe_closed_containers(const LocalPolicy& local);
/// Returns a problem if held containers have denied callers, or else an empty string. Being held is
/// part of an ordinary launch, and no problem in itself.
std::string describe_held_containers(const LocalPolicy& local);

}  // namespace muster::daemon
