#include "edge/io/folder.hpp"

#include <cerrno>
#include <fcntl.h>
#include <set>
#include <sys/stat.h>
#include <unistd.h>
#include <vector>

#include "base/io/state_file.hpp"

namespace muster::edge {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t kMaxFile = std::size_t{64} << 20;
constexpr std::string_view kNew = ".new";

ErrorCode file_error() {
  return {errno, boost::system::system_category()};
}

std::string read_text(const fs::path& file) {
  const auto octets = read_file(file, kMaxFile);
  if (!octets) return {};
  return {reinterpret_cast<const char*>(octets->data()), octets->size()};
}

/// Not synced: it is written at each change, and again at the next start if it is not whole.
Result<void> write_text(const fs::path& file, const std::string& text) {
  const std::string fresh = file.string() + std::string{kNew};
  ::unlink(fresh.c_str());
  const int fd = ::open(fresh.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC | O_NOFOLLOW, 0640);
  if (fd < 0) return file_error();
  (void)::fchmod(fd, 0640);  // whatever the umask is
  std::string_view left = text;
  while (!left.empty()) {
    const ssize_t written = ::write(fd, left.data(), left.size());
    if (written < 0 && errno == EINTR) continue;
    if (written <= 0) break;
    left.remove_prefix(static_cast<std::size_t>(written));
  }
  const bool whole = left.empty();
  const ErrorCode error = file_error();
  ::close(fd);
  if (whole && ::rename(fresh.c_str(), file.c_str()) == 0) return {};
  const ErrorCode why = whole ? file_error() : error;
  ::unlink(fresh.c_str());
  return why;
}

}  // namespace

Found ConfigDirectory::read() {
  texts_.clear();
  Found found;
  std::error_code ignored;
  for (const auto& entry : fs::directory_iterator{path_ / kBackendsFolder, ignored}) {
    const std::string name = entry.path().filename().string();
    std::string text = read_text(entry.path());
    if (name.ends_with(".cfg")) found.backends.merge(read_backends(text));
    texts_.emplace(std::string{kBackendsFolder} + '/' + name, std::move(text));
  }
  for (const std::string_view name : all_maps()) {
    std::string text = read_text(path_ / name);
    found.maps.emplace(name, read_map_text(text));
    texts_.emplace(name, std::move(text));
  }
  texts_.emplace(kMainFile, read_text(path_ / kMainFile));
  return found;
}

std::set<Bind> ConfigDirectory::binds() const {
  std::set<Bind> binds;
  for (const auto& [name, text] : texts_) {
    if (name.ends_with(".cfg")) binds.merge(read_binds(text));
  }
  return binds;
}

Result<void> ConfigDirectory::put(const std::string& name, const std::string& text) {
  const auto known = texts_.find(name);
  if (known != texts_.end() && known->second == text && !text.empty()) return {};
  if (const auto done = write_text(path_ / name, text); !done) return done;
  texts_[name] = text;
  return {};
}

void ConfigDirectory::remove_others(const Files& files) {
  std::erase_if(texts_, [&](const auto& known) {
    const bool goes =
        known.first.starts_with(kBackendsFolder) && !files.texts.contains(known.first);
    if (goes) ::unlink((path_ / known.first).c_str());
    return goes;
  });
}

Result<void> ConfigDirectory::write(const Files& files) {
  std::error_code error;
  fs::create_directories(path_ / kBackendsFolder, error);
  if (error) return ErrorCode{error.value(), boost::system::system_category()};
  const std::string main{kMainFile};
  for (const auto& [name, text] : files.texts) {
    if (name == main) continue;
    if (const auto done = put(name, text); !done) return done;
  }
  if (files.all) remove_others(files);
  const auto at = files.texts.find(main);
  return at == files.texts.end() ? Result<void>{} : put(main, at->second);
}

bool remove_main_file(const fs::path& folder) {
  const fs::path file = folder / kMainFile;
  return is_main_text(read_text(file)) && ::unlink(file.c_str()) == 0;
}

}  // namespace muster::edge
