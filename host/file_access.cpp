#include "host/file_access.hpp"

#include <grp.h>
#include <sys/wait.h>
#include <unistd.h>
#include <vector>

#include "base/io/users.hpp"

namespace muster::host {

ReadAccess read_access(const std::string& user, const std::filesystem::path& file) {
  const auto found = find_user(user);
  if (!found) return ReadAccess::granted;
  const std::vector<gid_t> groups = groups_of(*found);
  const std::filesystem::path folder = file.has_parent_path() ? file.parent_path() : ".";
  const pid_t child = ::fork();
  if (child < 0) return ReadAccess::granted;
  if (child == 0) {
    const bool became = ::setgroups(groups.size(), groups.data()) == 0 &&
                        ::setgid(found->group) == 0 && ::setuid(found->id) == 0;
    ReadAccess access = ReadAccess::granted;
    if (became && ::access(file.c_str(), R_OK) != 0) {
      access = ::access(folder.c_str(), X_OK) != 0 ? ReadAccess::directory_denied
                                                   : ReadAccess::file_denied;
    }
    ::_exit(static_cast<int>(access));
  }
  int status = 0;
  const bool ended = ::waitpid(child, &status, 0) == child && WIFEXITED(status);
  return ended ? static_cast<ReadAccess>(WEXITSTATUS(status)) : ReadAccess::granted;
}

}  // namespace muster::host
