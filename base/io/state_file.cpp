#include "base/io/state_file.hpp"

#include <algorithm>
#include <cerrno>
#include <fcntl.h>
#include <string>
#include <sys/stat.h>
#include <unistd.h>
#include <utility>

#include <boost/system/errc.hpp>

#include "base/io/unique_fd.hpp"

namespace muster {
namespace {

/// Root edits what the daemon's user must still be able to read.
void keep_owner(int fd, const std::string& of) {
  struct stat info {};
  if (::lstat(of.c_str(), &info) != 0 || !S_ISREG(info.st_mode)) return;
  if (::fchown(fd, info.st_uid, info.st_gid) == 0) (void)::fchmod(fd, info.st_mode & 0777U);
}

Result<std::size_t> write_new(const std::string& path, const std::string& instead_of,
                              const Pieces& next, std::optional<unsigned> mode) {
  // A leftover of a crash may have another owner or mode, or be a link: never write into it.
  if (::unlink(path.c_str()) != 0 && errno != ENOENT) return errno_code();
  UniqueFd file{::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC | O_NOFOLLOW, 0600)};
  if (!file.valid()) return errno_code();
  keep_owner(file.get(), instead_of);
  if (mode && ::fchmod(file.get(), *mode) != 0) return errno_code();
  std::size_t octets = 0;
  for (auto piece = next(); !piece.empty(); piece = next()) {
    if (const auto written = write_all(file.get(), piece); !written) return written.error();
    octets += piece.size();
  }
  if (::fsync(file.get()) != 0) return errno_code();
  if (const auto closed = file.close(); !closed) return closed.error();
  return octets;
}

Result<void> sync_folder(const std::filesystem::path& folder) {
  const UniqueFd opened{
      ::open(folder.empty() ? "." : folder.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
  if (!opened.valid() || ::fsync(opened.get()) != 0) return errno_code();
  return {};
}

template <class Buffer>
Result<Buffer> read_to_end(const UniqueFd& file, std::size_t expected_bytes,
                           std::size_t max_bytes) {
  Buffer content;
  content.resize(expected_bytes + 1);  // the extra byte detects the end without growing the buffer
  std::size_t filled = 0;
  for (;;) {
    if (filled > max_bytes) return make_error_code(boost::system::errc::file_too_large);
    if (filled == content.size()) content.resize(std::min(filled * 2, max_bytes + 1));
    const ssize_t got = ::read(file.get(), content.data() + filled, content.size() - filled);
    if (got < 0 && errno == EINTR) continue;
    if (got < 0) return errno_code();
    if (got == 0) break;
    filled += static_cast<std::size_t>(got);
  }
  content.resize(filled);
  return content;
}

}  // namespace

Result<void> replace_file(const std::filesystem::path& path, std::span<const std::byte> content,
                          std::optional<unsigned> mode) {
  const auto written = replace_in_pieces(
      path, [&content] { return std::exchange(content, std::span<const std::byte>{}); }, mode);
  if (!written) return written.error();
  return {};
}

Result<void> replace_file(const std::filesystem::path& path, std::string_view content,
                          std::optional<unsigned> mode) {
  return replace_file(path, std::as_bytes(std::span{content}), mode);
}

Result<std::size_t> replace_in_pieces(const std::filesystem::path& path, const Pieces& next,
                                      std::optional<unsigned> mode) {
  const std::string temporary = path.string() + ".new";
  auto done = write_new(temporary, path.string(), next, mode);
  if (done && ::rename(temporary.c_str(), path.c_str()) != 0) done = errno_code();
  if (!done) {
    ::unlink(temporary.c_str());
    return done;
  }
  if (const auto synced = sync_folder(path.parent_path()); !synced) return synced.error();
  return done;
}

Result<std::vector<std::byte>> read_file(const std::filesystem::path& path, std::size_t max_bytes) {
  // Not blocking, so that a fifo in the file's place cannot stop the start.
  const UniqueFd file{::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK)};
  if (!file.valid()) return errno_code();
  struct stat info {};
  if (::fstat(file.get(), &info) != 0) return errno_code();
  if (!S_ISREG(info.st_mode)) return make_error_code(boost::system::errc::invalid_argument);
  const auto too_large = make_error_code(boost::system::errc::file_too_large);
  if (static_cast<std::uintmax_t>(info.st_size) > max_bytes) return too_large;
  return read_to_end<std::vector<std::byte>>(file, static_cast<std::size_t>(info.st_size),
                                             max_bytes);
}

Result<std::string> read_text(const std::filesystem::path& path, std::size_t max_bytes) {
  constexpr std::size_t kTypicalBytes = 4096;  // files in /proc report no size
  const UniqueFd file{::open(path.c_str(), O_RDONLY | O_CLOEXEC)};
  if (!file.valid()) return errno_code();
  return read_to_end<std::string>(file, std::min(kTypicalBytes, max_bytes), max_bytes);
}

}  // namespace muster
