#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>

#include "base/time.hpp"
#include "lb/core/calls.hpp"

namespace muster::lb {

/// Calls `visit` for `root` and each directory below it, until `visit` returns false. A directory
/// that is removed during the walk does not affect the others.
void for_each_directory(const std::string& root,
                        const std::function<bool(const std::string&)>& visit);

/// Finds the cgroups and processes that own sockets. Cgroups need no privileges; processes need
/// root, or CAP_SYS_PTRACE and CAP_DAC_READ_SEARCH. Not thread-safe.
class OwnerFinder {
 public:
  /// Searches /proc for the processes that own these sockets. Call it before owner_of().
  void find(const std::set<std::uint64_t>& inodes);
  /// `cgroup` is the socket's cgroup v2 ID, or 0 if the kernel does not report it.
  SocketOwner owner_of(std::uint64_t inode, std::uint64_t cgroup);

 private:
  struct Process {
    std::string task;
    std::string program;
  };

  const Process& process(int pid);
  /// Records the process's sockets and erases them from `wanted`. Returns false if access is
  /// denied.
  bool scan_descriptors(int pid, std::set<std::uint64_t>& wanted);
  const std::string& path_of(std::uint64_t cgroup);

  std::map<std::uint64_t, Process> by_inode_;
  std::map<int, Process> processes_;  // those with sockets to VIPs
  TimePoint processes_since_{};
  TimePoint denied_until_{};
  std::map<std::uint64_t, std::string> cgroups_;
  TimePoint cgroups_read_{};
};

}  // namespace muster::lb
