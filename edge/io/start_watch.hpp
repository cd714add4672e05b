#pragma once

#include <filesystem>

#include "base/io/unique_fd.hpp"

namespace muster::edge {

/// Detects attempts to start HAProxy, which another program (usually systemd) makes. This
/// distinguishes an HAProxy that fails to start from one that is stopped. HAProxy lists the
/// `backends` directory whenever it starts, and inotify reports that.
class StartWatch {
 public:
  /// `directory` contains HAProxy's configuration.
  explicit StartWatch(std::filesystem::path directory);

  /// Returns true if there was an attempt since the last call. The first call starts watching.
  bool consume_attempts();

 private:
  std::filesystem::path directory_;
  UniqueFd inotify_;
};

}  // namespace muster::edge
