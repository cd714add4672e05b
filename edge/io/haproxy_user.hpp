#pragma once

#include <filesystem>
#include <optional>
#include <sys/types.h>
#include <vector>

#include "edge/core/permissions.hpp"

namespace muster::edge {

/// The user that HAProxy runs as.
struct HaproxyUser {
  uid_t id = 0;
  std::vector<gid_t> groups;
};

/// Returns the user of muster-edge.service, or nothing if HAProxy runs as the daemon's user, as in
/// the container image.
std::optional<HaproxyUser> haproxy_user();

/// Returns the permissions of an HAProxy whose configuration is in `directory`. The returned
/// functions access the disk.
HaproxyPermissions permissions_of(const std::optional<HaproxyUser>& user,
                                  const std::filesystem::path& directory);

}  // namespace muster::edge
