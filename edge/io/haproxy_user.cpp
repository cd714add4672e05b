#include "edge/io/haproxy_user.hpp"

#include <algorithm>
#include <array>
#include <string>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <linux/capability.h>

#include "base/io/users.hpp"

namespace muster::edge {
namespace {

namespace fs = std::filesystem;

constexpr mode_t kMayRead = 4;
constexpr mode_t kMayWrite = 2;
constexpr mode_t kMayEnter = 1;

/// Directories that muster-edge.service hides, except for the generated configuration.
constexpr auto kHidden = std::to_array<const char*>({"/etc/muster", "/var/lib/muster"});

bool is_in(const fs::path& path, const fs::path& directory) {
  return std::ranges::mismatch(directory, path).in1 == directory.end();
}

/// Returns false for a missing file, too.
bool has_access(const HaproxyUser& user, const fs::path& path, mode_t wanted) {
  struct stat found {};
  if (::stat(path.c_str(), &found) != 0) return false;
  const bool of_group = std::ranges::find(user.groups, found.st_gid) != user.groups.end();
  const unsigned shift = found.st_uid == user.id ? 6 : of_group ? 3 : 0;
  if ((found.st_mode >> shift & wanted) == wanted) return true;
  // An ACL may grant HAProxy access.
  return ::getxattr(path.c_str(), "system.posix_acl_access", nullptr, 0) > 0;
}

bool can_traverse_to(const HaproxyUser& user, const fs::path& path) {
  for (fs::path at = path; at.has_relative_path();) {
    at = at.parent_path();
    if (!has_access(user, at, kMayEnter)) return false;
  }
  return true;
}

/// In a container, root has only the container's capabilities.
bool has_root_capabilities() {
  return std::ranges::all_of(std::to_array({CAP_SETGID, CAP_SETUID, CAP_SYS_CHROOT}),
                             [](int right) { return ::prctl(PR_CAPBSET_READ, right) == 1; });
}

}  // namespace

std::optional<HaproxyUser> haproxy_user() {
  const auto user = ::geteuid() == 0 ? std::nullopt : find_user("muster-edge");
  if (!user) return std::nullopt;
  return HaproxyUser{user->id, groups_of(*user)};
}

HaproxyPermissions permissions_of(const std::optional<HaproxyUser>& user,
                                  const fs::path& directory) {
  if (!user) {
    return {::geteuid() == 0 && has_root_capabilities(), [](const std::string&) { return true; },
            [](const std::string& path) {
              return ::access(fs::path{path}.parent_path().c_str(), W_OK) == 0;
            }};
  }
  const auto can_read = [user = *user, directory](const std::string& name) {
    const fs::path path = fs::path{name}.lexically_normal();
    const auto hides = [&path](const char* hidden) { return is_in(path, hidden); };
    if (!is_in(path, directory) && std::ranges::any_of(kHidden, hides)) return false;
    // `haproxy -c` reports the files that the daemon cannot read either.
    if (::access(path.c_str(), R_OK) != 0) return true;
    return can_traverse_to(user, path) && has_access(user, path, kMayRead);
  };
  const auto can_create = [user = *user](const std::string& name) {
    const fs::path path = fs::path{name}.lexically_normal();
    return can_traverse_to(user, path) && has_access(user, path.parent_path(), kMayWrite);
  };
  return {false, can_read, can_create};
}

}  // namespace muster::edge
