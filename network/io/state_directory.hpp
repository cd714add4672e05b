#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "base/endpoint.hpp"
#include "base/io/unique_fd.hpp"
#include "base/result.hpp"
#include "network/core/container_file.hpp"
#include "network/core/node_file.hpp"

namespace muster::network {

/// Returns the first 64 KiB of a file that only root can change, following symbolic links. Returns
/// an empty string if the file is unreadable.
std::string read_system_file(const std::string& path);

/// The directory that the daemon and muster-cni share. The daemon's user owns it and the plugin
/// runs as root, so symbolic links are not followed and file sizes are limited.
///
/// Writes are not synced, because a power failure also terminates the containers that they
/// describe.
class StateDirectory {
 public:
  /// Fails with ELOOP or ENOTDIR if the path is a symbolic link or not a directory.
  static Result<StateDirectory> open(const std::string& path);

  /// The error is a message for the user.
  Result<NodeFile, std::string> read_node_file() const;

  /// Skips unreadable files, which a later version may have written.
  std::vector<ContainerFile> containers() const;
  /// Returns containers() with the labels that are in effect, which include those of tasks.
  /// `is_held` is set only for those that are not admitted.
  std::vector<ContainerFile> containers_with_task_labels() const;
  /// The containers that their task's labels protect. The daemon saves them, so that muster-cni and
  /// the daemon's next run keep them closed.
  std::vector<ContainerFile> task_labeled_containers() const;
  Result<void> save_task_labeled_containers(const std::vector<ContainerFile>& containers) const;
  /// The result of admit_containers(). The daemon saves it after the task labels.
  std::vector<ContainerFile> admitted_containers() const;
  Result<void> save_admitted_containers(const std::vector<ContainerFile>& containers) const;
  /// Shows muster-cni that no task with labels waits for an address in the network. This ends when
  /// the result is closed, as by the daemon's exit, or a few seconds after its last renewal.
  UniqueFd lease_open_starts(const std::string& network) const;
  static void renew_lease(const UniqueFd& lease);
  bool has_open_starts(const std::string& network) const;
  /// Returns the names of the container files, unordered.
  std::vector<std::string> container_file_names() const;
  Result<ContainerFile, std::string> container(const std::string& name) const;
  Result<void> write(const ContainerFile& file) const;
  /// Removes the file unless another container has reused the address. `confirm` is called with the
  /// directory locked, and can cancel the removal.
  void remove(const ContainerFile& file, const std::function<bool()>& confirm = {}) const;

  /// Returns true if a container with `delays_reuse` had this address within the last minute.
  bool was_released_recently(const IpAddress& address) const;
  /// Returns a value that changes when a container file is written or removed.
  std::int64_t containers_version() const;
  /// Serializes changes of the policy table. The lock is held until the result is closed.
  UniqueFd lock_policy() const;

  /// Returns the most recently allocated address of a network, or 0. It is only a hint for the next
  /// search.
  std::uint32_t last_allocated(const std::string& network) const;
  void set_last_allocated(const std::string& network, std::uint32_t address) const;

 private:
  explicit StateDirectory(int fd) noexcept : fd_{fd} {}

  UniqueFd fd_;
  UniqueFd containers_;
};

}  // namespace muster::network
