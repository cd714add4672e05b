#pragma once

#include <cstddef>
#include <span>
#include <string_view>
#include <utility>

#include "base/result.hpp"

namespace muster {

/// Owns a file descriptor, and closes it on destruction. A negative value means no descriptor.
class UniqueFd {
 public:
  UniqueFd() = default;
  explicit UniqueFd(int fd) noexcept : fd_{fd} {}
  UniqueFd(UniqueFd&& other) noexcept : fd_{other.release()} {}
  UniqueFd& operator=(UniqueFd&& other) noexcept;
  ~UniqueFd();

  bool valid() const noexcept { return fd_ >= 0; }
  int get() const noexcept { return fd_; }
  /// Transfers ownership to the caller.
  int release() noexcept { return std::exchange(fd_, -1); }
  /// Closes the descriptor, if any. Some file systems report a failed write only here.
  Result<void> close() noexcept;

 private:
  int fd_ = -1;
};

/// Returns the current value of errno as an error code.
ErrorCode errno_code() noexcept;

/// Writes all of `content` to a blocking descriptor, continuing after partial writes and signals.
Result<void> write_all(int fd, std::span<const std::byte> content);
Result<void> write_all(int fd, std::string_view content);

}  // namespace muster
