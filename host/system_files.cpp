#include "host/system_files.hpp"

#include <cerrno>
#include <cstdio>
#include <fstream>
#include <iterator>
#include <sstream>
#include <sys/stat.h>

namespace muster::host {

std::optional<std::string> read_text_file(const std::filesystem::path& path) {
  std::ifstream in{path};
  if (!in) return std::nullopt;
  return std::string{std::istreambuf_iterator<char>{in}, {}};
}

bool write_text_file(const std::filesystem::path& path, const std::string& content) {
  const std::filesystem::path fresh = path.string() + ".new";
  std::ofstream out{fresh};
  out << content;
  out.close();
  constexpr mode_t kReadable = 0644;
  if (!out || chmod(fresh.c_str(), kReadable) != 0) return false;
  if (std::rename(fresh.c_str(), path.c_str()) == 0) return true;
  const int error = errno;
  std::filesystem::remove(fresh);
  errno = error;
  return false;
}

bool place_text_file(const std::filesystem::path& path, const std::string& content) {
  namespace fs = std::filesystem;
  std::error_code ignored;
  if (fs::create_directories(path.parent_path(), ignored)) {
    // Its reader has a user of its own, whatever root's umask is.
    constexpr unsigned kOpen = 0755;
    fs::permissions(path.parent_path(), fs::perms{kOpen}, ignored);
  }
  return write_text_file(path, content);
}

std::vector<std::string> values_of(const std::string& text, std::string_view key) {
  std::vector<std::string> out;
  std::istringstream lines{text};
  for (std::string line; std::getline(lines, line);) {
    if (!line.starts_with(key)) continue;
    std::istringstream words{line.substr(key.size())};
    for (std::string word; words >> word;) out.push_back(word);
  }
  return out;
}

std::string joined(const std::vector<std::string>& words) {
  std::string out;
  for (const std::string& word : words) out += (out.empty() ? "" : ", ") + word;
  return out;
}

}  // namespace muster::host
