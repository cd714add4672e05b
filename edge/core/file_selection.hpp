#pragma once

// Decides which version of each file in edge.d takes effect. These files can contain access rules,
// so an invalid edit never removes a file: its previous version stays in force. If no version of
// the access rules is usable, HAProxy starts with their ports closed.

#include <functional>
#include <map>
#include <set>
#include <string>

#include "edge/core/additions.hpp"
#include "edge/core/culprit_search.hpp"
#include "edge/core/validation.hpp"

namespace muster::edge {

/// A list, map or other file that a file in edge.d refers to.
struct Reference {
  std::string stamp;         // from stat(2); the file is read only if this changes
  std::string content;       // a digest; empty if the file is missing
  bool is_readable = false;  // by HAProxy
  friend bool operator==(const Reference&, const Reference&) = default;
};
using References = std::map<std::string, Reference>;  // by path

struct FileVersions {
  AdditionFiles current;                          // in edge.d
  std::map<std::string, std::string> unreadable;  // in edge.d, with the reason
  AdditionFiles active;                           // in the generated configuration
  AdditionFiles loaded;                           // in the last configuration that HAProxy loaded
  References references = {};
  bool haproxy_running = false;
  /// `loaded` may not describe the running HAProxy: it has started with closed ports, or the
  /// generated files were lost.
  bool is_loaded_unknown = false;
  friend bool operator==(const FileVersions&, const FileVersions&) = default;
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
  /// A rule file that is in force, but that HAProxy could not load again. It must not be reloaded.
  std::string reload_blocker = {};
  std::vector<LineProblem> line_problems = {};  // of the active files
  std::set<std::string> closed_at_start = {};   // see MainSettings
};

/// Without validation, the active files stay as they are and new files are accepted provisionally.
FileSelection select_files(const FileVersions& versions, const FileChecks& checks);

/// Like select_files(), but also rejects the versions that `search` withholds or blames.
FileSelection select_versions(FileVersions versions, const CulpritSearch& search,
                              const FileChecks& checks);

/// Handles the access rules that `selection` has lost. If the running HAProxy has them, all files
/// stay as they are. If it serves without them, their ports close at its next start. Otherwise
/// kClosedRules replaces their file.
void enforce_access_rules(const FileVersions& versions, FileSelection& selection);

}  // namespace muster::edge
