#pragma once

#include <filesystem>
#include <optional>
#include <string>
#include <string_view>
#include <sys/types.h>
#include <vector>

/// Looks up users and groups in /etc/passwd and /etc/group. getpwnam() and related functions load
/// NSS modules (sssd, LDAP, systemd), which crashes a statically linked program.
namespace muster {

struct User {
  std::string name;
  uid_t id = 0;
  gid_t group = 0;
};

/// Returns nothing if the user does not exist or the file is unreadable.
std::optional<User> find_user(std::string_view name,
                              const std::filesystem::path& file = "/etc/passwd");
std::optional<User> find_user(uid_t id, const std::filesystem::path& file = "/etc/passwd");

/// Returns the user's primary group, followed by the supplementary groups.
std::vector<gid_t> groups_of(const User& user, const std::filesystem::path& file = "/etc/group");

}  // namespace muster
