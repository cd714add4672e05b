#pragma once

#include <filesystem>
#include <map>
#include <set>
#include <string>

#include "base/result.hpp"
#include "edge/core/proxy.hpp"

namespace muster::edge {

/// The files that HAProxy starts with. Blocks on the disk: all of it on one worker thread.
///
/// Files belong to the folder's group and nobody else may read them: there are passwords in them,
/// as crypt(3) has them.
class ConfigDirectory {
 public:
  explicit ConfigDirectory(std::filesystem::path path) : path_{std::move(path)} {}

  /// What a HAProxy that starts now would have. Without files: nothing.
  Found read();
  /// After read(): what those files open one by one.
  std::set<Bind> binds() const;
  /// Writes what differs from what is there, each file as one, and the main one last.
  Result<void> write(const Files& files);

 private:
  Result<void> put(const std::string& name, const std::string& text);
  void remove_others(const Files& files);

  std::filesystem::path path_;
  std::map<std::string, std::string> texts_;  // what is there
};

/// Deletes the main file, if muster has written it: HAProxy is not started without. False: there is
/// none, or it stays.
bool remove_main_file(const std::filesystem::path& folder);

}  // namespace muster::edge
