#include "edge/io/config_directory.hpp"

#include <algorithm>
#include <sys/stat.h>
#include <unistd.h>
#include <utility>
#include <vector>

#include "base/io/state_file.hpp"
#include "base/io/unique_fd.hpp"
#include "base/io/unsynced_file.hpp"
#include "base/sha1.hpp"
#include "edge/core/listeners.hpp"

namespace muster::edge {
namespace {

namespace fs = std::filesystem;

constexpr std::string_view kLoadedAdditions = "edge.d-loaded";
constexpr std::string_view kActiveAdditions = "edge.d-active";
constexpr mode_t kFileMode = 0640;
constexpr mode_t kDirectoryMode = 0750;

/// Returns an empty string if the file is missing, unreadable or not a regular file.
std::string content_of(const fs::path& file) {
  std::error_code error;
  if (!fs::is_regular_file(file, error)) return {};
  auto text = read_text(file);
  return text ? *std::move(text) : std::string{};
}

std::vector<std::string> list_directory(const fs::path& directory) {
  std::vector<std::string> names;
  std::error_code error;
  for (fs::directory_iterator entry{directory, error}; !error && entry != fs::directory_iterator{};
       entry.increment(error)) {
    names.push_back(entry->path().filename().string());
  }
  return names;
}

bool has_content(const fs::path& file, const std::string& text) {
  struct stat status {};
  return ::stat(file.c_str(), &status) == 0 && (status.st_mode & 0777) == kFileMode &&
         std::cmp_equal(status.st_size, text.size()) && content_of(file) == text;
}

/// Returns the file that stores one entry of Files::texts.
std::string file_for(const std::string& name) {
  if (!name.starts_with(kBackendsDirectory)) return name;
  const std::size_t shard = std::size_t{sha1(name).front()} % kBackendFiles;
  return std::string{kBackendsDirectory} + '/' + std::to_string(shard) + ".cfg";
}

}  // namespace

ConfigDirectory::Stamp ConfigDirectory::stamp_of(const fs::path& path) {
  struct stat status {};
  if (::stat(path.c_str(), &status) != 0) return {};
  return {static_cast<std::int64_t>(status.st_ino), status.st_size, status.st_ctim.tv_sec,
          status.st_ctim.tv_nsec};
}

ConfigDirectory::Contents ConfigDirectory::read() {
  (void)create_directories();  // the first write reports a failure
  Contents contents;
  backends_stamp_ = stamp_of(path_ / kBackendsDirectory);
  for (const std::string& name : list_directory(path_ / kBackendsDirectory)) {
    const std::string file = std::string{kBackendsDirectory} + '/' + name;
    files_.try_emplace(file);
    if (!name.ends_with(".cfg")) continue;
    const std::string text = content_of(path_ / file);
    contents.state.backends.merge(read_backends(text));
    contents.ports.merge(bound_ports(text));
  }
  for (const std::string_view name : all_maps()) {
    contents.state.maps.emplace(name, read_map_text(content_of(path_ / name)));
  }
  contents.ports.merge(bound_ports(content_of(path_ / kMainFile)));
  contents.empty_apps = read_empty_apps(content_of(path_ / kEmptyAppsFile));
  contents.loaded_additions = read_copies(kLoadedAdditions);
  contents.active_additions = read_copies(kActiveAdditions);
  // Earlier versions of muster saved only the loaded files.
  contents.active_additions.insert(contents.loaded_additions.begin(),
                                   contents.loaded_additions.end());
  return contents;
}

AdditionFiles ConfigDirectory::read_copies(std::string_view directory) {
  AdditionFiles copies;
  for (const std::string& name : list_directory(path_ / directory)) {
    const std::string file = std::string{directory} + '/' + name;
    const std::string text = content_of(path_ / file);
    files_[file] = {{{name, text}}, stamp_of(path_ / file)};
    copies.emplace(name, text);
  }
  return copies;
}

void ConfigDirectory::set_copies(std::string_view directory, const AdditionFiles& files) {
  for (auto& [name, file] : files_) {
    if (!name.starts_with(directory)) continue;
    const auto removed =
        std::erase_if(file.parts, [&](const auto& part) { return !files.contains(part.first); });
    if (removed > 0) dirty_.insert(name);
  }
  for (const auto& [name, text] : files) set_part(std::string{directory} + '/' + name, name, text);
}

void ConfigDirectory::set_part(const std::string& file, const std::string& part, std::string text) {
  const auto [entry, added] = files_[file].parts.try_emplace(part);
  if (!added && entry->second == text) return;
  entry->second = std::move(text);
  entry->second.shrink_to_fit();
  dirty_.insert(file);
}

Result<void> ConfigDirectory::write(FileUpdates files) {
  if (files.all) {
    has_configuration_ = true;
    for (auto& [name, file] : files_) {
      if (!name.starts_with(kBackendsDirectory)) continue;
      const auto removed = std::erase_if(
          file.parts, [&](const auto& part) { return !files.texts.contains(part.first); });
      if (removed > 0 || file.parts.empty()) dirty_.insert(name);
    }
  }
  for (auto& [name, text] : files.texts) set_part(file_for(name), name, std::move(text));
  return flush();
}

void ConfigDirectory::set_active_additions(const AdditionFiles& files) {
  set_copies(kActiveAdditions, files);
}

Result<void> ConfigDirectory::save_loaded_additions(const AdditionFiles& files) {
  set_copies(kLoadedAdditions, files);
  return flush();
}

Result<void> ConfigDirectory::repair() {
  if (!has_configuration_) return {};
  for (const auto& [name, file] : files_) {
    if (stamp_of(path_ / name) != file.stamp) dirty_.insert(name);
  }
  return flush();
}

/// Lists the directory only if it has changed, because StartWatch takes a listing for a start.
void ConfigDirectory::find_foreign_backends() {
  if (!has_configuration_) return;
  const Stamp stamp = stamp_of(path_ / kBackendsDirectory);
  if (std::exchange(backends_stamp_, stamp) == stamp) return;
  for (const std::string& name : list_directory(path_ / kBackendsDirectory)) {
    const std::string file = std::string{kBackendsDirectory} + '/' + name;
    if (files_.try_emplace(file).second) dirty_.insert(file);
  }
}

Result<void> ConfigDirectory::create_directories() const {
  for (const fs::path& directory :
       {path_, path_ / kBackendsDirectory, path_ / kLoadedAdditions, path_ / kActiveAdditions}) {
    std::error_code error;
    const bool created = fs::create_directories(directory, error);
    if (error) return ErrorCode{error.value(), boost::system::system_category()};
    // The daemon's umask would hide a new directory from HAProxy.
    if (created &&
        (fs::status(directory, error).permissions() & fs::perms::group_exec) == fs::perms::none) {
      (void)::chmod(directory.c_str(), kDirectoryMode);
    }
  }
  return {};
}

/// Stages all files before it renames any. They are staged in the top directory, where they
/// inherit HAProxy's group. They are not synced: they change often, and the daemon rewrites a
/// damaged one when it starts.
Result<void> ConfigDirectory::flush() {
  find_foreign_backends();
  if (dirty_.empty()) return {};
  if (const auto created = create_directories(); !created) return created;
  const auto staging_path = [this](std::size_t index) {
    return path_ / (std::to_string(index) + ".new");
  };
  std::vector<std::string> names{dirty_.begin(), dirty_.end()};
  // HAProxy is started as soon as the main file exists, so that file comes last.
  std::ranges::stable_partition(names, [](const std::string& name) { return name != kMainFile; });
  std::vector<std::string> staged;
  for (const std::string& name : names) {
    const File& file = files_.at(name);
    std::string text;
    for (const auto& part : file.parts) text += part.second;
    if (file.parts.empty() || has_content(path_ / name, text)) continue;
    staged.push_back(name);
    if (const auto written = write_unsynced(staging_path(staged.size() - 1), text, kFileMode);
        !written) {
      for (std::size_t i = 0; i < staged.size(); ++i) ::unlink(staging_path(i).c_str());
      return written;
    }
  }
  for (std::size_t i = 0; i < staged.size(); ++i) {
    if (::rename(staging_path(i).c_str(), (path_ / staged[i]).c_str()) != 0) return errno_code();
  }
  for (const std::string& name : names) {
    File& file = files_.at(name);
    file.stamp = stamp_of(path_ / name);
    if (!file.parts.empty()) continue;
    ::unlink((path_ / name).c_str());
    files_.erase(name);
  }
  dirty_.clear();
  backends_stamp_ = stamp_of(path_ / kBackendsDirectory);
  return {};
}

bool remove_main_file(const fs::path& directory) {
  const fs::path file = directory / kMainFile;
  return is_generated_config(content_of(file)) && ::unlink(file.c_str()) == 0;
}

}  // namespace muster::edge
