#pragma once

// Decides which version of each file in edge.d takes effect. These files can contain access rules,
// so an invalid edit never removes a file: its previous version stays in force.

#include <functional>
#include <map>
#include <string>

#include "edge/core/additions.hpp"
#include "edge/core/validation.hpp"

namespace muster::edge {

struct FileVersions {
  AdditionFiles current;                          // in edge.d
  std::map<std::string, std::string> unreadable;  // in edge.d, with the reason
  AdditionFiles active;                           // in the generated configuration
  AdditionFiles loaded;                           // in the last configuration that HAProxy loaded
};

struct FileChecks {
  /// Returns why one file is unusable regardless of the others, or an empty string.
  std::function<std::string(const std::string& name, const std::string& text)> screen;
  /// Runs `haproxy -c` with these files.
  std::function<ValidationResult(const AdditionFiles&)> validate;
};

struct FileSelection {
  AdditionFiles active;
  std::map<std::string, std::string> rejected;  // the reason, by file name
  bool validated = true;                        // false if `haproxy -c` could not be run
};

/// Without validation, the active files stay as they are and new files are accepted provisionally.
FileSelection select_files(const FileVersions& versions, const FileChecks& checks);

}  // namespace muster::edge
