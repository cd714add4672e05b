#include "dev/cluster/user_namespace.hpp"

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <grp.h>
#include <sched.h>
#include <stdexcept>
#include <string>
#include <sys/ioctl.h>
#include <unistd.h>

#include <linux/nsfs.h>

#include "base/io/unique_fd.hpp"
#include "dev/fail.hpp"

namespace muster::dev {
namespace {

bool write_process_file(const std::string& name, const std::string& text) {
  return (std::ofstream{"/proc/self/" + name} << text << std::flush).good();
}

}  // namespace

void enter_new_user_namespace() {
  const uid_t user = ::geteuid();
  const gid_t group = ::getegid();
  // The kernel accepts an unprivileged group mapping only after setgroups() is denied.
  if (::unshare(CLONE_NEWUSER) == 0 && write_process_file("setgroups", "deny") &&
      write_process_file("uid_map", "0 " + std::to_string(user) + " 1") &&
      write_process_file("gid_map", "0 " + std::to_string(group) + " 1")) {
    return;
  }
  const std::string failure =
      std::string{"cannot create a user namespace: "} + std::strerror(errno);
  if (user == 0) {
    throw std::runtime_error{failure +
                             ". Without one, the cluster needs CAP_SYS_ADMIN and CAP_NET_ADMIN; "
                             "start the container with --privileged"};
  }
  throw std::runtime_error{failure + ". Without one, the cluster requires root. Try: sudo " +
                           std::filesystem::read_symlink("/proc/self/exe").string() + " ..."};
}

void join_user_namespace_of(int descriptor) {
  const UniqueFd owner{::ioctl(descriptor, NS_GET_USERNS)};
  // The kernel returns EINVAL for the caller's own namespace.
  if (owner.valid() && ::setns(owner.get(), CLONE_NEWUSER) != 0 && errno != EINVAL) {
    fail("cannot enter the cluster's user namespace");
  }
}

void become_user(uid_t user, gid_t group) {
  if (::setgroups(0, nullptr) != 0 || ::setgid(group) != 0 || ::setuid(user) != 0) {
    fail("the cluster belongs to user " + std::to_string(user) + "; cannot become that user");
  }
}

}  // namespace muster::dev
