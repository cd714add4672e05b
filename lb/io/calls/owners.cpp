#include "lb/io/calls/owners.hpp"

#include <array>
#include <cerrno>
#include <dirent.h>
#include <filesystem>
#include <memory>
#include <optional>
#include <string_view>
#include <sys/stat.h>
#include <unistd.h>
#include <vector>

#include "base/io/state_file.hpp"
#include "base/text.hpp"

namespace muster::lb {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t kMaxProcesses = 100'000;  // per scan of /proc
constexpr std::size_t kMaxCgroups = 100'000;
constexpr Duration kCgroupScanInterval{10'000};
/// Process details can be cached, because the environment is fixed and PIDs are reused slowly.
constexpr Duration kProcessCacheLifetime{60'000};
/// After this many permission errors, the daemon assumes that it cannot inspect other processes.
constexpr std::size_t kMaxPermissionErrors = 20;
constexpr Duration kPermissionRetryDelay{600'000};

/// A worker process may overwrite its environment (setproctitle), so its ancestors are checked too.
constexpr int kMaxParents = 8;
/// Above the kernel's limit of 6 MiB for arguments and environment.
constexpr std::size_t kMaxEnvironmentBytes = std::size_t{8} << 20;

struct CloseDirectory {
  void operator()(DIR* directory) const noexcept { ::closedir(directory); }
};
using Directory = std::unique_ptr<DIR, CloseDirectory>;

std::string proc_path(int pid, const char* file) {
  return "/proc/" + std::to_string(pid) + '/' + file;
}

/// Returns an empty string if the file is unreadable, for example because the process has exited.
std::string read_proc_file(int pid, const char* file) {
  auto text = read_text(proc_path(pid, file), kMaxEnvironmentBytes);
  return text ? *std::move(text) : std::string{};
}

/// Returns MESOS_TASK_ID, which Marathon and other schedulers set, or else MESOS_EXECUTOR_ID, which
/// equals the task ID for Mesos's command executor.
std::string task_id_in(std::string_view environment) {
  std::string executor;
  while (!environment.empty()) {
    const std::string_view entry = environment.substr(0, environment.find('\0'));
    environment.remove_prefix(std::min(entry.size() + 1, environment.size()));
    constexpr std::string_view kTask = "MESOS_TASK_ID=";
    constexpr std::string_view kExecutor = "MESOS_EXECUTOR_ID=";
    if (entry.starts_with(kTask)) return std::string{entry.substr(kTask.size())};
    if (entry.starts_with(kExecutor)) executor = entry.substr(kExecutor.size());
  }
  return executor;
}

/// Reads the fourth field of /proc/PID/stat. The preceding command name may contain any character.
int parent_of(int pid) {
  const std::string stat = read_proc_file(pid, "stat");
  const std::size_t name_end = stat.rfind(')');
  if (name_end == std::string::npos || name_end + 4 >= stat.size()) return 0;
  const std::string_view rest = std::string_view{stat}.substr(name_end + 4);
  return parse_number<int>(rest.substr(0, rest.find(' '))).value_or(0);
}

std::string task_of_process(int pid) {
  for (int i = 0; i < kMaxParents && pid > 1; ++i, pid = parent_of(pid)) {
    if (std::string task = task_id_in(read_proc_file(pid, "environ")); !task.empty()) return task;
  }
  return {};
}

std::string program_of(int pid) {
  std::string name = read_proc_file(pid, "comm");
  if (name.ends_with('\n')) name.pop_back();
  return name;
}

/// Returns the mount point of the cgroup v2 hierarchy, also in hybrid mode.
fs::path cgroup_root() {
  std::error_code none;
  const fs::path root = "/sys/fs/cgroup";
  return fs::exists(root / "cgroup.controllers", none) ? root : root / "unified";
}

}  // namespace

void for_each_directory(const std::string& root,
                        const std::function<bool(const std::string&)>& visit) {
  std::vector<std::string> found{root};
  while (!found.empty()) {
    const std::string path = std::move(found.back());
    found.pop_back();
    if (!visit(path)) return;
    std::error_code iteration_error;
    for (fs::directory_iterator each{path, iteration_error}, end; !iteration_error && each != end;
         each.increment(iteration_error)) {
      std::error_code status_error;
      if (fs::is_directory(each->symlink_status(status_error)))
        found.push_back(each->path().string());
    }
  }
}

const OwnerFinder::Process& OwnerFinder::process(int pid) {
  const auto known = processes_.find(pid);
  if (known != processes_.end()) return known->second;
  return processes_.emplace(pid, Process{task_of_process(pid), program_of(pid)}).first->second;
}

bool OwnerFinder::scan_descriptors(int pid, std::set<std::uint64_t>& wanted) {
  const Directory directory{::opendir(proc_path(pid, "fd").c_str())};
  if (!directory) return errno != EACCES && errno != EPERM;
  while (const dirent* file = ::readdir(directory.get())) {
    std::array<char, 64> target{};
    const ssize_t size =
        ::readlinkat(::dirfd(directory.get()), file->d_name, target.data(), target.size());
    constexpr std::string_view kSocket = "socket:[";
    const std::string_view text{target.data(), size < 0 ? 0 : static_cast<std::size_t>(size)};
    if (!text.starts_with(kSocket)) continue;
    const auto inode =
        parse_number<std::uint64_t>(text.substr(kSocket.size(), text.size() - kSocket.size() - 1));
    if (inode && wanted.erase(*inode) > 0) by_inode_[*inode] = process(pid);
  }
  return true;
}

void OwnerFinder::find(const std::set<std::uint64_t>& inodes) {
  const TimePoint now = Clock::now();
  std::erase_if(by_inode_, [&](const auto& entry) { return !inodes.contains(entry.first); });
  if (now - processes_since_ > kProcessCacheLifetime) {
    processes_.clear();
    processes_since_ = now;
  }
  std::set<std::uint64_t> wanted;
  for (const std::uint64_t inode : inodes) {
    if (!by_inode_.contains(inode)) wanted.insert(inode);
  }
  if (wanted.empty() || now < denied_until_) return;
  std::vector<int> callers;  // earlier callers probably own most of the new sockets
  callers.reserve(processes_.size());
  for (const auto& [pid, process] : processes_) callers.push_back(pid);
  for (const int pid : callers) scan_descriptors(pid, wanted);
  const Directory directory{::opendir("/proc")};
  std::size_t seen = 0;
  std::size_t denied = 0;
  while (!wanted.empty() && directory && seen < kMaxProcesses) {
    const dirent* const file = ::readdir(directory.get());
    if (file == nullptr) break;
    const auto pid = parse_number<int>(file->d_name);
    if (!pid || processes_.contains(*pid)) continue;
    ++seen;
    if (scan_descriptors(*pid, wanted)) continue;
    if (++denied >= kMaxPermissionErrors && seen < 2 * denied) {
      denied_until_ = now + kPermissionRetryDelay;
      return;
    }
  }
}

const std::string& OwnerFinder::path_of(std::uint64_t cgroup) {
  static const std::string none;
  const auto known = cgroups_.find(cgroup);
  if (known != cgroups_.end()) return known->second;
  const TimePoint now = Clock::now();
  if (cgroup == 0 || now - cgroups_read_ < kCgroupScanInterval) return none;
  cgroups_read_ = now;
  cgroups_.clear();
  const std::string root = cgroup_root().string();
  for_each_directory(root, [&](const std::string& path) {
    struct stat found {};
    if (::stat(path.c_str(), &found) == 0) cgroups_[found.st_ino] = path.substr(root.size());
    return cgroups_.size() < kMaxCgroups;
  });
  const auto found = cgroups_.find(cgroup);
  return found == cgroups_.end() ? none : found->second;
}

SocketOwner OwnerFinder::owner_of(std::uint64_t inode, std::uint64_t cgroup) {
  SocketOwner owner{.cgroup = path_of(cgroup)};
  const auto process = by_inode_.find(inode);
  if (process == by_inode_.end()) return owner;
  owner.task = process->second.task;
  owner.program = process->second.program;
  return owner;
}

}  // namespace muster::lb
