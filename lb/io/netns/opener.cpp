#include "lb/io/netns/opener.hpp"

#include <cerrno>
#include <dirent.h>
#include <fcntl.h>
#include <memory>
#include <optional>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <thread>
#include <unistd.h>

#include <linux/magic.h>
#include <linux/netlink.h>
#include <linux/nsfs.h>

namespace muster::lb::netns {
namespace {

/// What it says of a thing that it could not be opened: nothing, where it is this process or the
/// node that has run out of something.
Verdict unless_short(int error, Verdict verdict) {
  const bool is_short = error == EMFILE || error == ENFILE || error == ENOMEM || error == EINTR;
  return is_short ? Verdict::failed : verdict;
}

/// Nobody but root can have put it there.
bool is_roots(const struct stat& found) {
  return found.st_uid == 0 && (found.st_mode & (S_IWGRP | S_IWOTH)) == 0;
}

/// Opens what an O_PATH descriptor refers to, whatever its path leads to by now.
UniqueFd reopen(const UniqueFd& path) {
  const std::string link = "/proc/self/fd/" + std::to_string(path.get());
  return UniqueFd{::open(link.c_str(), O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC)};
}

bool is_namespace_file(const UniqueFd& path) {
  struct statfs found {};
  return ::fstatfs(path.get(), &found) == 0 && found.f_type == NSFS_MAGIC;
}

std::optional<Identity> own_namespace() {
  struct stat own {};
  if (::stat("/proc/thread-self/ns/net", &own) != 0) return std::nullopt;
  return Identity{own.st_dev, own.st_ino};
}

/// What a file led to.
struct Found {
  Verdict verdict = Verdict::failed;
  Identity id = {};
  UniqueFd ns = {};
};

/// Linux before 4.11 does not say of which kind a namespace is, but lets nobody into one of another
/// kind. On a thread of its own, which is gone then.
bool is_network(const UniqueFd& ns) {
  const int kind = ::ioctl(ns.get(), NS_GET_NSTYPE);
  if (kind >= 0 || errno != ENOTTY) return kind == CLONE_NEWNET;
  bool entered = false;
  std::thread{[&] { entered = ::setns(ns.get(), CLONE_NEWNET) == 0; }}.join();
  return entered;
}

Found check_namespace(const UniqueFd& path) {
  if (!is_namespace_file(path)) return {.verdict = Verdict::not_a_namespace};
  UniqueFd ns = reopen(path);
  if (!ns.valid()) return {.verdict = unless_short(errno, Verdict::unreachable)};
  if (!is_network(ns)) return {.verdict = Verdict::not_a_namespace};
  struct stat found {};
  const auto own = own_namespace();
  if (!own || ::fstat(ns.get(), &found) != 0) return {.verdict = Verdict::failed};
  const Identity id{found.st_dev, found.st_ino};
  if (id == *own) return {.verdict = Verdict::own_namespace};
  return {.verdict = Verdict::good, .id = id, .ns = std::move(ns)};
}

Found follow(const UniqueFd& file) {
  const UniqueFd readable = reopen(file);
  if (!readable.valid()) return {.verdict = unless_short(errno, Verdict::gone)};
  std::string content(kMaxPath + 2, '\0');  // and a line's end
  const auto size = ::read(readable.get(), content.data(), content.size());
  if (size < 0) return {.verdict = Verdict::failed};
  content.resize(static_cast<std::size_t>(size));
  const auto path = path_in(content);
  if (!path) return {.verdict = Verdict::bad_path};
  // Without opening it: who knows what a device does.
  const UniqueFd target{::open(path->c_str(), O_PATH | O_CLOEXEC)};
  if (!target.valid()) return {.verdict = unless_short(errno, Verdict::unreachable)};
  return check_namespace(target);
}

Found find(const UniqueFd& folder, const std::string& name) {
  const UniqueFd file{::openat(folder.get(), name.c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC)};
  if (!file.valid()) return {.verdict = unless_short(errno, Verdict::gone)};
  if (is_namespace_file(file)) return check_namespace(file);
  struct stat found {};
  if (::fstat(file.get(), &found) != 0) return {.verdict = Verdict::failed};
  if (!S_ISREG(found.st_mode)) return {.verdict = Verdict::not_a_file};
  if (!is_roots(found)) return {.verdict = Verdict::bad_owner};
  if (found.st_size > static_cast<off_t>(kMaxPath + 1)) return {.verdict = Verdict::too_large};
  return follow(file);
}

struct Folder {
  Verdict verdict = Verdict::failed;
  UniqueFd handle = {};
};

Folder open_folder(const std::string& path) {
  UniqueFd handle{::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)};
  if (!handle.valid()) {
    const Verdict other = errno == ENOENT ? Verdict::no_folder : Verdict::bad_folder;
    return {.verdict = unless_short(errno, other)};
  }
  struct stat found {};
  if (::fstat(handle.get(), &found) != 0 || !is_roots(found)) {
    return {.verdict = Verdict::bad_folder};
  }
  return {.verdict = Verdict::good, .handle = std::move(handle)};
}

struct Names {
  bool whole = false;
  std::vector<std::string> names;
  std::uint32_t beyond = 0;
};

Names list(const UniqueFd& folder) {
  Names found;
  const int again = ::openat(folder.get(), ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (again < 0) return found;
  const std::unique_ptr<DIR, int (*)(DIR*)> entries{::fdopendir(again), ::closedir};
  if (!entries) {
    ::close(again);
    return found;
  }
  for (;;) {
    errno = 0;
    const dirent* entry = ::readdir(entries.get());
    if (entry == nullptr) break;
    const std::string name{&entry->d_name[0]};
    if (!is_file_name(name)) continue;
    if (found.names.size() < kMaxEntries) {
      found.names.push_back(name);
    } else {
      ++found.beyond;
    }
  }
  found.whole = errno == 0;
  return found;
}

/// On a thread of its own: one that has been elsewhere is not to be trusted with anything more.
std::vector<UniqueFd> sockets_in(const UniqueFd& ns) {
  std::vector<UniqueFd> sockets;
  std::thread{[&] {
    if (::setns(ns.get(), CLONE_NEWNET) != 0) return;
    for (std::size_t i = 0; i < kSockets; ++i) {
      const int protocol = i < kNetfilterSockets ? NETLINK_NETFILTER : NETLINK_ROUTE;
      UniqueFd socket{::socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, protocol)};
      if (!socket.valid()) break;
      sockets.push_back(std::move(socket));
    }
  }}.join();
  if (sockets.size() < kSockets) sockets.clear();
  return sockets;
}

}  // namespace

void look(const std::vector<std::string>& folders, const std::function<void(const Answer&)>& each) {
  for (std::size_t i = 0; i < folders.size() && i < kMaxFolders; ++i) {
    const auto number = static_cast<std::uint16_t>(i);
    Folder folder = open_folder(folders[i]);
    Names found;
    if (folder.verdict == Verdict::good) found = list(folder.handle);
    if (folder.verdict == Verdict::good && !found.whole) folder.verdict = Verdict::failed;
    each({.kind = Answer::Kind::folder,
          .verdict = folder.verdict,
          .folder = number,
          .beyond = found.beyond,
          .name = folders[i]});
    for (const std::string& name : found.names) {
      const Found file = find(folder.handle, name);
      each({.kind = Answer::Kind::entry,
            .verdict = file.verdict,
            .folder = number,
            .id = file.id,
            .name = name});
    }
  }
  each({.kind = Answer::Kind::end});
}

Opened open(const std::vector<std::string>& folders, const Request& request) {
  if (request.folder >= folders.size() || !is_file_name(request.name)) {
    return {.verdict = Verdict::bad_request};
  }
  const Folder folder = open_folder(folders[request.folder]);
  if (folder.verdict != Verdict::good) return {.verdict = folder.verdict};
  const Found file = find(folder.handle, request.name);
  if (file.verdict != Verdict::good) return {.verdict = file.verdict};
  std::vector<UniqueFd> sockets = sockets_in(file.ns);
  const Verdict verdict = sockets.empty() ? Verdict::failed : Verdict::good;
  return {.verdict = verdict, .id = file.id, .sockets = std::move(sockets)};
}

}  // namespace muster::lb::netns
