#include "base/io/unique_fd.hpp"

#include <cerrno>
#include <unistd.h>

namespace muster {

UniqueFd& UniqueFd::operator=(UniqueFd&& other) noexcept {
  const UniqueFd previous{std::exchange(fd_, other.release())};
  return *this;
}

UniqueFd::~UniqueFd() {
  if (valid()) ::close(fd_);
}

Result<void> UniqueFd::close() noexcept {
  if (valid() && ::close(release()) != 0) return errno_code();
  return {};
}

ErrorCode errno_code() noexcept {
  return {errno, boost::system::system_category()};
}

Result<void> write_all(int fd, std::span<const std::byte> content) {
  while (!content.empty()) {
    const ssize_t written = ::write(fd, content.data(), content.size());
    if (written < 0 && errno == EINTR) continue;
    if (written < 0) return errno_code();
    content = content.subspan(static_cast<std::size_t>(written));
  }
  return {};
}

Result<void> write_all(int fd, std::string_view content) {
  return write_all(fd, std::as_bytes(std::span{content}));
}

}  // namespace muster
