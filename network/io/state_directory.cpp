#include "network/io/state_directory.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <ctime>
#include <dirent.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <tuple>
#include <unistd.h>

#include "base/text.hpp"
#include "network/core/addresses.hpp"
#include "network/core/docker_containers.hpp"
#include "network/core/new_containers.hpp"
#include "network/core/policy.hpp"

namespace muster::network {
namespace {

constexpr int kReadFlags = O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK;
// These two have one container file on each line.
constexpr const char* kTaskLabelsFile = "task-labels";
constexpr const char* kAdmittedFile = "admitted";
/// Followed by a network's name. The daemon locks this empty file.
constexpr const char* kOpenStartsPrefix = "open-starts-";
/// The daemon renews its lease every second, unless it hangs.
constexpr std::time_t kLeaseSeconds = 5;
/// Enough for thousands of containers with the longest labels.
constexpr std::size_t kMaxTaskLabelsBytes = std::size_t{32} << 20;
/// An empty file with this suffix records when an address was released.
constexpr const char* kReleasedSuffix = ".released";
/// Gives all nodes time to learn that the address has left its group.
constexpr std::time_t kReuseDelaySeconds = 60;

/// Serializes the writing and removal of container files.
class Lock {
 public:
  explicit Lock(int directory) noexcept : directory_{directory} {
    (void)::flock(directory_, LOCK_EX);
  }
  Lock(const Lock&) = delete;
  Lock& operator=(const Lock&) = delete;
  ~Lock() { (void)::flock(directory_, LOCK_UN); }

 private:
  int directory_;
};

Result<std::string> read_at(int directory, const std::string& name, std::size_t max_bytes) {
  const UniqueFd file{::openat(directory, name.c_str(), kReadFlags)};
  if (!file.valid()) return errno_code();
  struct stat info {};
  if (::fstat(file.get(), &info) != 0) return errno_code();
  if (!S_ISREG(info.st_mode)) return ErrorCode{EINVAL, boost::system::system_category()};
  if (static_cast<std::uintmax_t>(info.st_size) > max_bytes) {
    return ErrorCode{EFBIG, boost::system::system_category()};
  }
  std::string text(static_cast<std::size_t>(info.st_size), '\0');
  const ssize_t got = ::read(file.get(), text.data(), text.size());
  if (got < 0) return errno_code();
  text.resize(static_cast<std::size_t>(got));
  return text;
}

Result<void> replace_at(int directory, const std::string& name, const std::string& text) {
  const std::string temporary = name + ".new";
  (void)::unlinkat(directory, temporary.c_str(), 0);
  const UniqueFd out{::openat(directory, temporary.c_str(),
                              O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC | O_NOFOLLOW, 0644)};
  if (!out.valid()) return errno_code();
  (void)::fchmod(out.get(), 0644);  // the daemon is not root, whatever the runtime's umask is
  if (::write(out.get(), text.data(), text.size()) != static_cast<ssize_t>(text.size()) ||
      ::renameat(directory, temporary.c_str(), directory, name.c_str()) != 0) {
    const ErrorCode error = errno_code();
    (void)::unlinkat(directory, temporary.c_str(), 0);
    return error;
  }
  return {};
}

std::vector<ContainerFile> read_container_list(int directory, const char* name) {
  std::vector<ContainerFile> all;
  const auto text = read_at(directory, name, kMaxTaskLabelsBytes);
  if (!text) return all;
  for (const std::string_view line : split(*text, "\n")) {
    if (auto file = decode_container_file(line)) all.push_back(*std::move(file));
  }
  return all;
}

Result<void> save_container_list(int directory, const char* name,
                                 const std::vector<ContainerFile>& containers) {
  std::string text;
  for (const ContainerFile& file : containers) text += encode(file);
  return replace_at(directory, name, text);
}

struct flock whole_file_lock() {
  struct flock lock {};
  lock.l_type = F_WRLCK;
  return lock;
}

}  // namespace

std::string read_system_file(const std::string& path) {
  constexpr std::size_t kMaxBytes = std::size_t{64} << 10;
  const UniqueFd file{::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK)};
  std::string text;
  std::array<char, 4096> part{};
  while (file.valid() && text.size() < kMaxBytes) {
    const ssize_t got = ::read(file.get(), part.data(), part.size());
    if (got <= 0) break;
    text.append(part.data(), static_cast<std::size_t>(got));
  }
  return text;
}

Result<StateDirectory> StateDirectory::open(const std::string& path) {
  constexpr int kFlags = O_RDONLY | O_DIRECTORY | O_CLOEXEC | O_NOFOLLOW;
  const int fd = ::open(path.c_str(), kFlags);
  if (fd < 0) return errno_code();
  StateDirectory directory{fd};
  const std::string subdirectory{kContainersSubdirectory};
  // The plugin may run before the daemon has created the subdirectory.
  if (::mkdirat(fd, subdirectory.c_str(), 0750) == 0) {
    struct stat info {};
    if (::fstat(fd, &info) == 0) {
      std::ignore =
          ::fchownat(fd, subdirectory.c_str(), info.st_uid, info.st_gid, AT_SYMLINK_NOFOLLOW);
    }
  }
  directory.containers_ = UniqueFd{::openat(fd, subdirectory.c_str(), kFlags)};
  if (!directory.containers_.valid()) return errno_code();
  return directory;
}

Result<NodeFile, std::string> StateDirectory::read_node_file() const {
  const auto text = read_at(fd_.get(), std::string{kNodeFile}, kMaxNodeFileBytes);
  if (!text) return text.error().message();
  return decode_node_file(*text);
}

std::vector<std::string> StateDirectory::container_file_names() const {
  std::vector<std::string> names;
  const int listing_fd = ::openat(containers_.get(), ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  DIR* directory = listing_fd < 0 ? nullptr : ::fdopendir(listing_fd);
  if (directory == nullptr) return names;
  while (const dirent* entry = ::readdir(directory)) {  // NOLINT(concurrency-mt-unsafe): unshared
    if (parse_container_interface(entry->d_name)) names.emplace_back(entry->d_name);
  }
  ::closedir(directory);
  return names;
}

Result<ContainerFile, std::string> StateDirectory::container(const std::string& name) const {
  const auto text = read_at(containers_.get(), name, kMaxContainerFileBytes);
  if (!text) return text.error().message();
  auto file = decode_container_file(*text);
  if (file && container_interface(file->address) != name)
    return std::string{"the address in the file does not match the file name"};
  return file;
}

std::vector<ContainerFile> StateDirectory::containers() const {
  std::vector<ContainerFile> all;
  for (const std::string& name : container_file_names()) {
    if (auto file = container(name)) all.push_back(*std::move(file));
  }
  return all;
}

std::vector<ContainerFile> StateDirectory::containers_with_task_labels() const {
  std::vector<ContainerFile> all = containers();
  // This is read first, so that an admitted container is never seen without its labels.
  if (std::ranges::any_of(all, &ContainerFile::is_held))
    release_admitted(admitted_containers(), all);
  const std::vector<ContainerFile> labeled = task_labeled_containers();
  merge_task_labels(labeled, all);
  for (const ContainerFile& file : labeled) {
    if (file.container == kDockerContainer) all.push_back(file);
  }
  return all;
}

std::vector<ContainerFile> StateDirectory::task_labeled_containers() const {
  return read_container_list(fd_.get(), kTaskLabelsFile);
}

Result<void> StateDirectory::save_task_labeled_containers(
    const std::vector<ContainerFile>& containers) const {
  return save_container_list(fd_.get(), kTaskLabelsFile, containers);
}

std::vector<ContainerFile> StateDirectory::admitted_containers() const {
  return read_container_list(fd_.get(), kAdmittedFile);
}

Result<void> StateDirectory::save_admitted_containers(
    const std::vector<ContainerFile>& containers) const {
  return save_container_list(fd_.get(), kAdmittedFile, containers);
}

UniqueFd StateDirectory::lease_open_starts(const std::string& network) const {
  UniqueFd lease{::openat(fd_.get(), (kOpenStartsPrefix + network).c_str(),
                          O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK, 0644)};
  struct flock lock = whole_file_lock();
  if (!lease.valid() || ::fcntl(lease.get(), F_OFD_SETLK, &lock) != 0) return {};
  renew_lease(lease);
  return lease;
}

void StateDirectory::renew_lease(const UniqueFd& lease) {
  (void)::futimens(lease.get(), nullptr);
}

bool StateDirectory::has_open_starts(const std::string& network) const {
  const UniqueFd lease{::openat(fd_.get(), (kOpenStartsPrefix + network).c_str(), kReadFlags)};
  struct flock lock = whole_file_lock();
  struct stat info {};
  return lease.valid() && ::fcntl(lease.get(), F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK &&
         ::fstat(lease.get(), &info) == 0 &&
         std::abs(std::time(nullptr) - info.st_mtim.tv_sec) <= kLeaseSeconds;
}

Result<void> StateDirectory::write(const ContainerFile& file) const {
  const Lock lock{containers_.get()};
  return replace_at(containers_.get(), container_interface(file.address), encode(file));
}

void StateDirectory::remove(const ContainerFile& file, const std::function<bool()>& confirm) const {
  const std::string name = container_interface(file.address);
  const Lock lock{containers_.get()};
  const auto current = container(name);
  const bool same =
      current && current->container == file.container && current->interface == file.interface;
  if (!same || (confirm && !confirm())) return;
  if (current->delays_reuse) {
    // The marker is created again, because the daemon cannot touch a file that belongs to root.
    const std::string marker = name + kReleasedSuffix;
    (void)::unlinkat(containers_.get(), marker.c_str(), 0);
    (void)::mknodat(containers_.get(), marker.c_str(), S_IFREG | 0644, 0);
  }
  (void)::unlinkat(containers_.get(), name.c_str(), 0);
}

bool StateDirectory::was_released_recently(const IpAddress& address) const {
  const std::string name = container_interface(address);
  // The file remains if the container has exited without a DEL.
  if (const auto file = container(name); file && file->delays_reuse) return true;
  struct stat info {};
  const std::string marker = name + kReleasedSuffix;
  return ::fstatat(containers_.get(), marker.c_str(), &info, AT_SYMLINK_NOFOLLOW) == 0 &&
         std::time(nullptr) - info.st_mtim.tv_sec <= kReuseDelaySeconds;
}

std::int64_t StateDirectory::containers_version() const {
  constexpr std::int64_t kNanosecondsPerSecond = 1'000'000'000;
  struct stat info {};
  if (::fstat(containers_.get(), &info) != 0) return 0;
  return info.st_mtim.tv_sec * kNanosecondsPerSecond + info.st_mtim.tv_nsec;
}

UniqueFd StateDirectory::lock_policy() const {
  UniqueFd directory{::openat(fd_.get(), ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
  while (directory.valid() && ::flock(directory.get(), LOCK_EX) != 0 && errno == EINTR) {
  }
  return directory;
}

std::uint32_t StateDirectory::last_allocated(const std::string& network) const {
  const auto text = read_at(fd_.get(), "last-" + network, sizeof(std::uint32_t));
  std::uint32_t address = 0;
  if (text && text->size() == sizeof address) {
    std::memcpy(&address, text->data(), sizeof address);
  }
  return address;
}

void StateDirectory::set_last_allocated(const std::string& network, std::uint32_t address) const {
  const UniqueFd file{::openat(fd_.get(), ("last-" + network).c_str(),
                               O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK, 0644)};
  // A failure only lengthens the next search.
  if (file.valid()) (void)!::pwrite(file.get(), &address, sizeof address, 0);
}

}  // namespace muster::network
