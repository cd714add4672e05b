#include "lb/io/calls/owners.hpp"

#include <array>
#include <cerrno>
#include <charconv>
#include <dirent.h>
#include <filesystem>
#include <fstream>
#include <memory>
#include <optional>
#include <string_view>
#include <sys/stat.h>
#include <unistd.h>
#include <vector>

namespace muster::lb {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t kMaxProcesses = 100'000;  // looked into
constexpr std::size_t kMaxCgroups = 100'000;
constexpr Duration kCgroupsPause{10'000};
/// A process keeps its environment, and its number goes to another one late.
constexpr Duration kKeepProcesses{60'000};
/// So many of others' processes that may not be looked into tell that none may.
constexpr std::size_t kRefusals = 20;
constexpr Duration kRefusedPause{600'000};

/// Of a worker the environment may be overwritten (setproctitle); that of who started it is not.
constexpr int kMaxParents = 8;
constexpr std::size_t kMaxEnvironment = std::size_t{1} << 20;

struct CloseFolder {
  void operator()(DIR* folder) const noexcept { ::closedir(folder); }
};
using Folder = std::unique_ptr<DIR, CloseFolder>;

template <class Number>
std::optional<Number> number_of(std::string_view text) {
  Number number = 0;
  const char* const end = text.data() + text.size();
  const auto [at, error] = std::from_chars(text.data(), end, number);
  if (error != std::errc{} || at != end) return std::nullopt;
  return number;
}

std::string proc(int pid, const char* file) {
  return "/proc/" + std::to_string(pid) + '/' + file;
}

std::string text_of(const std::string& file) {
  std::ifstream in{file, std::ios::binary};
  std::string text;
  std::array<char, 4096> part{};
  while (text.size() < kMaxEnvironment && (in.read(part.data(), part.size()) || in.gcount() > 0)) {
    text.append(part.data(), static_cast<std::size_t>(in.gcount()));
  }
  return text;
}

/// Marathon and other schedulers name the task there. The command executor, which Mesos runs for a
/// task without one of its own, has the task's id.
std::string task_in(std::string_view environment) {
  std::string executor;
  while (!environment.empty()) {
    const std::string_view one = environment.substr(0, environment.find('\0'));
    environment.remove_prefix(std::min(one.size() + 1, environment.size()));
    constexpr std::string_view kTask = "MESOS_TASK_ID=";
    constexpr std::string_view kExecutor = "MESOS_EXECUTOR_ID=";
    if (one.starts_with(kTask)) return std::string{one.substr(kTask.size())};
    if (one.starts_with(kExecutor)) executor = one.substr(kExecutor.size());
  }
  return executor;
}

/// proc(5): the fourth field, behind a name that may hold anything.
int parent_of(int pid) {
  const std::string stat = text_of(proc(pid, "stat"));
  const std::size_t name_end = stat.rfind(')');
  if (name_end == std::string::npos || name_end + 4 >= stat.size()) return 0;
  const std::string_view rest = std::string_view{stat}.substr(name_end + 4);
  return number_of<int>(rest.substr(0, rest.find(' '))).value_or(0);
}

std::string task_of_process(int pid) {
  for (int i = 0; i < kMaxParents && pid > 1; ++i, pid = parent_of(pid)) {
    if (std::string task = task_in(text_of(proc(pid, "environ"))); !task.empty()) return task;
  }
  return {};
}

std::string program_of(int pid) {
  std::string name = text_of(proc(pid, "comm"));
  if (name.ends_with('\n')) name.pop_back();
  return name;
}

/// The unified hierarchy, also where older ones stand beside it.
fs::path cgroup_root() {
  std::error_code none;
  const fs::path root = "/sys/fs/cgroup";
  return fs::exists(root / "cgroup.controllers", none) ? root : root / "unified";
}

}  // namespace

void each_folder(const std::string& root, const std::function<bool(const std::string&)>& note) {
  std::vector<std::string> found{root};
  while (!found.empty()) {
    const std::string path = std::move(found.back());
    found.pop_back();
    if (!note(path)) return;
    std::error_code gone;
    for (fs::directory_iterator each{path, gone}, end; !gone && each != end; each.increment(gone)) {
      std::error_code unread;
      if (fs::is_directory(each->symlink_status(unread))) found.push_back(each->path().string());
    }
  }
}

const Owners::Process& Owners::process(int pid) {
  const auto known = processes_.find(pid);
  if (known != processes_.end()) return known->second;
  return processes_.emplace(pid, Process{task_of_process(pid), program_of(pid)}).first->second;
}

bool Owners::look_into(int pid, std::set<std::uint64_t>& wanted) {
  const Folder folder{::opendir(proc(pid, "fd").c_str())};
  if (!folder) return errno != EACCES && errno != EPERM;
  while (const dirent* file = ::readdir(folder.get())) {
    std::array<char, 64> target{};
    const ssize_t size =
        ::readlinkat(::dirfd(folder.get()), file->d_name, target.data(), target.size());
    constexpr std::string_view kSocket = "socket:[";
    const std::string_view text{target.data(), size < 0 ? 0 : static_cast<std::size_t>(size)};
    if (!text.starts_with(kSocket)) continue;
    const auto inode =
        number_of<std::uint64_t>(text.substr(kSocket.size(), text.size() - kSocket.size() - 1));
    if (inode && wanted.erase(*inode) > 0) by_inode_[*inode] = process(pid);
  }
  return true;
}

void Owners::find(const std::set<std::uint64_t>& inodes) {
  const TimePoint now = Clock::now();
  std::erase_if(by_inode_, [&](const auto& one) { return !inodes.contains(one.first); });
  if (now - processes_since_ > kKeepProcesses) {
    processes_.clear();
    processes_since_ = now;
  }
  std::set<std::uint64_t> wanted;
  for (const std::uint64_t inode : inodes) {
    if (!by_inode_.contains(inode)) wanted.insert(inode);
  }
  if (wanted.empty() || now < refused_until_) return;
  std::vector<int> callers;  // who had such sockets before has most of them
  callers.reserve(processes_.size());
  for (const auto& [pid, process] : processes_) callers.push_back(pid);
  for (const int pid : callers) look_into(pid, wanted);
  const Folder folder{::opendir("/proc")};
  std::size_t seen = 0;
  std::size_t refused = 0;
  while (!wanted.empty() && folder && seen < kMaxProcesses) {
    const dirent* const file = ::readdir(folder.get());
    if (file == nullptr) break;
    const auto pid = number_of<int>(file->d_name);
    if (!pid || processes_.contains(*pid)) continue;
    ++seen;
    if (look_into(*pid, wanted)) continue;
    if (++refused >= kRefusals && seen < 2 * refused) {
      refused_until_ = now + kRefusedPause;
      return;
    }
  }
}

const std::string& Owners::path_of(std::uint64_t cgroup) {
  static const std::string none;
  const auto known = cgroups_.find(cgroup);
  if (known != cgroups_.end()) return known->second;
  const TimePoint now = Clock::now();
  if (cgroup == 0 || now - cgroups_read_ < kCgroupsPause) return none;
  cgroups_read_ = now;
  cgroups_.clear();
  const std::string root = cgroup_root().string();
  each_folder(root, [&](const std::string& path) {
    struct stat found {};
    if (::stat(path.c_str(), &found) == 0) cgroups_[found.st_ino] = path.substr(root.size());
    return cgroups_.size() < kMaxCgroups;
  });
  const auto found = cgroups_.find(cgroup);
  return found == cgroups_.end() ? none : found->second;
}

Owner Owners::owner_of(std::uint64_t inode, std::uint64_t cgroup) {
  Owner owner{.cgroup = path_of(cgroup)};
  const auto process = by_inode_.find(inode);
  if (process == by_inode_.end()) return owner;
  owner.task = process->second.task;
  owner.program = process->second.program;
  return owner;
}

}  // namespace muster::lb
