#pragma once

#include <filesystem>
#include <set>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "edge/io/certs/selection.hpp"

namespace muster::edge::certs {

/// The files in a directory and its direct subdirectories, following symbolic links. Unreadable
/// files are listed in `rejected`, and backups and other files in `unused`.
struct SourceFiles {
  std::vector<Source> sources;
  std::vector<RejectedFile> rejected;
  std::vector<RejectedFile> unused;
};
SourceFiles read_sources(const std::filesystem::path& directory);

/// Returns a string that changes whenever a file changes.
std::string signature_of(const std::filesystem::path& directory);

/// The installed copies that HAProxy reads. A valid copy stays while its source file is invalid.
/// Copies are never deleted, because HAProxy's configuration may refer to them.
class InstalledCopies {
 public:
  InstalledCopies(std::filesystem::path directory, const Selection& selection);

  /// Substitutes the previous copy for each invalid file.
  void restore_previous(Selection& selection, std::int64_t now) const;
  Result<void> write(const Selection& selection);
  /// Returns true if HAProxy needs a reload.
  bool changed() const noexcept { return changed_; }

 private:
  std::filesystem::path path_of(const std::string& file) const;
  Result<void> put(const std::filesystem::path& path, const std::string& text);
  Result<void> retire_unused_copies(const Selection& selection, const std::string& placeholder);

  std::filesystem::path directory_;
  std::set<std::string> ambiguous_names_;  // such as a_b.pem, if a/b.pem exists too
  bool changed_ = false;
};

}  // namespace muster::edge::certs
