#pragma once

#include <string>

namespace muster::daemon {

/// The project's version, from CMake.
inline constexpr const char* kVersion = MUSTER_VERSION;

/// The commit that this was built from, "-dirty" behind it where files had been changed. Empty: not
/// known.
extern const char* const kRevision;

/// Identifies this build, for caches that only the same build can read.
inline std::string build_id() {
  return std::string{kVersion} + kRevision;
}

}  // namespace muster::daemon
