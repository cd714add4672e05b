#include "base/io/unsynced_file.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io/unique_fd.hpp"

namespace muster {

Result<void> write_unsynced(const std::filesystem::path& path, std::string_view content,
                            unsigned mode) {
  ::unlink(path.c_str());
  UniqueFd file{::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC | O_NOFOLLOW, mode)};
  if (!file.valid()) return errno_code();
  (void)::fchmod(file.get(), mode);
  if (const auto written = write_all(file.get(), content); !written) return written;
  return file.close();
}

}  // namespace muster
