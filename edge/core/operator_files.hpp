#pragma once

#include <cstddef>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "edge/core/config_text.hpp"
#include "edge/core/file_selection.hpp"

namespace muster::edge {

/// Returns the number of files that kClosedRules has replaced.
std::ptrdiff_t count_closed(const AdditionFiles& files);

/// Tracks the versions of the files in edge.d as they are read, selected, written into the
/// generated configuration, and loaded by HAProxy.
class OperatorFiles {
 public:
  const FileVersions& versions() const noexcept { return versions_; }
  const AdditionFiles& active() const noexcept { return versions_.active; }
  const AdditionFiles& written() const noexcept { return written_; }
  const AdditionFiles& loaded() const noexcept { return versions_.loaded; }

  /// Takes the versions that an earlier run has saved.
  void restore(AdditionFiles active, AdditionFiles loaded);
  /// Takes a new reading of edge.d. Returns true if a list or map of an active file has changed.
  bool record_read(FileVersions versions);
  void activate(AdditionFiles files) { versions_.active = std::move(files); }
  void record_written() { written_ = versions_.active; }
  /// Notes that HAProxy runs the written versions. Returns true if loaded() has changed.
  bool record_loaded();
  /// Sets FileVersions::is_loaded_unknown.
  void mark_loaded_unknown() noexcept { versions_.is_loaded_unknown = true; }

  /// Sets the additions that follow from the active files, and appends their listeners.
  void apply_to(MainSettings& settings, const std::map<std::string, std::string>& rejected);

 private:
  FileVersions versions_;
  AdditionFiles written_;
  References active_references_;  // as of the last time that an active file referred to them
};

}  // namespace muster::edge
