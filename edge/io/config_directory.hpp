#pragma once

#include <array>
#include <cstdint>
#include <filesystem>
#include <map>
#include <set>
#include <string>

#include "base/result.hpp"
#include "edge/core/additions.hpp"
#include "edge/core/proxy.hpp"

namespace muster::edge {

/// Backends are spread over this many files. HAProxy passes all file names to its next process in
/// one environment variable, which Linux limits to 128 KiB.
inline constexpr std::size_t kBackendFiles = 256;

/// The directory that HAProxy starts from. All calls block on the disk, and must come from one
/// worker thread. Only the directory's group can read the files, which contain password hashes.
class ConfigDirectory {
 public:
  explicit ConfigDirectory(std::filesystem::path path) : path_{std::move(path)} {}

  struct Contents {
    HaproxyState state;              // of an HAProxy that starts from these files
    std::set<Port> ports;            // that the files open
    AdditionFiles loaded_additions;  // the last known good versions of the files in edge.d
    AdditionFiles active_additions;  // the versions in these files, which may be newer
    std::vector<EmptyApp> empty_apps;
  };
  /// Reads the files of an earlier run. Call it once, before the other methods.
  Contents read();
  /// Applies the changes. If any file cannot be written, for example on a full disk, all files
  /// stay as they were, and the next write() or repair() tries again.
  Result<void> write(FileUpdates files);
  /// Makes the next write() also save the versions of the files in edge.d that it contains.
  void set_active_additions(const AdditionFiles& files);
  /// Saves the last known good versions of the files in edge.d, with the same guarantee.
  Result<void> save_loaded_additions(const AdditionFiles& files);
  /// Restores the files that another process has changed or deleted, and removes foreign backends.
  Result<void> repair();

 private:
  using Stamp = std::array<std::int64_t, 4>;  // inode, size and change time; zero if missing
  struct File {
    std::map<std::string, std::string> parts;  // concatenated in order; none deletes the file
    Stamp stamp{};
  };

  static Stamp stamp_of(const std::filesystem::path& path);
  void set_part(const std::string& file, const std::string& part, std::string text);
  AdditionFiles read_copies(std::string_view directory);
  void set_copies(std::string_view directory, const AdditionFiles& files);
  void find_foreign_backends();
  Result<void> create_directories() const;
  Result<void> flush();

  std::filesystem::path path_;
  std::map<std::string, File> files_;  // by relative path
  std::set<std::string> dirty_;
  Stamp backends_stamp_{};
  bool has_configuration_ = false;  // until then, the backends of an earlier run stay
};

/// Deletes the main file if muster wrote it, so that HAProxy is not started again. Returns true if
/// it was deleted.
bool remove_main_file(const std::filesystem::path& directory);

}  // namespace muster::edge
