#pragma once

#include <cstddef>
#include <filesystem>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include <boost/asio/any_io_executor.hpp>

#include "base/task.hpp"

namespace muster::daemon {

/// The format is that of the saved state, including its version and checksum. It has two records
/// for each task: that of its agent, and its own.
std::vector<std::byte> encode_removed_tasks(std::span<const Task> tasks);
/// Returns nothing if the bytes are damaged or have an unknown version.
std::optional<std::vector<Task>> decode_removed_tasks(std::span<const std::byte> bytes);

/// A file in the state directory with tasks that have left the cluster state, and may still have
/// connections. Both functions log their errors.
class RemovedTaskFile {
 public:
  /// Without a `directory`, nothing is saved. `disk` must run its jobs in order.
  RemovedTaskFile(const std::filesystem::path& directory, boost::asio::any_io_executor disk,
                  const char* name = "removed-tasks");

  /// Blocks on the disk.
  std::vector<Task> load() const;
  /// Replaces the file in the background, or deletes it if there are no tasks.
  void store(std::vector<Task> tasks);

 private:
  std::filesystem::path path_;
  boost::asio::any_io_executor disk_;
  /// Jobs have only weak references, so a disk that hangs does not accumulate outdated lists.
  std::shared_ptr<const std::vector<Task>> latest_;
};

}  // namespace muster::daemon
