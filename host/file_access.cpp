#include "host/file_access.hpp"

#include <grp.h>
#include <sys/wait.h>
#include <unistd.h>
#include <vector>

#include "base/io/users.hpp"

namespace muster::host {

ReadAccess read_access(const std::string& user, const std::filesystem::path& file) {
  const auto account = find_user(user);
  if (!account) return ReadAccess::granted;
  const std::vector<gid_t> groups = groups_of(*account);
  const std::filesystem::path directory = file.has_parent_path() ? file.parent_path() : ".";
  const pid_t child = ::fork();
  if (child < 0) return ReadAccess::granted;
  if (child == 0) {
    const bool switched = ::setgroups(groups.size(), groups.data()) == 0 &&
                          ::setgid(account->group) == 0 && ::setuid(account->id) == 0;
    ReadAccess access = ReadAccess::granted;
    if (switched && ::access(file.c_str(), R_OK) != 0) {
      access = ::access(directory.c_str(), X_OK) != 0 ? ReadAccess::directory_denied
                                                      : ReadAccess::file_denied;
    }
    ::_exit(static_cast<int>(access));
  }
  int status = 0;
  const bool exited = ::waitpid(child, &status, 0) == child && WIFEXITED(status);
  return exited ? static_cast<ReadAccess>(WEXITSTATUS(status)) : ReadAccess::granted;
}

}  // namespace muster::host
