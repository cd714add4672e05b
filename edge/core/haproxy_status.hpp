#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "base/time.hpp"
#include "edge/core/additions.hpp"
#include "edge/core/routes.hpp"

namespace muster::edge {

/// How complete the cluster state is. HAProxy keeps its previous state for the unknown parts.
enum class ClusterKnowledge : std::uint8_t {
  nothing,           // change nothing
  without_marathon,  // remove no service port
  all,
};

struct HaproxyStatus {
  bool responsive = false;  // HAProxy responds on its stats socket
  std::string version;
  std::string config_digest;  // digest of the running process's main file
  std::uint64_t pid = 0;
  bool is_at_connection_limit = false;  // the global `maxconn`
  std::string error;                    // why HAProxy is unreachable, or why the last reload failed
  std::string disk_error;               // why the files are out of date
  std::string pending_reload;           // the reason for a pending reload, or empty
  TimePoint last_reload{};
  std::map<Bind, std::string> unavailable_binds;      // with the reason
  std::map<std::string, std::string> rejected_files;  // in edge.d, with the reason
  std::vector<LineProblem> line_problems;             // in the other files
  std::string reload_blocker;                         // see FileSelection
  /// Changes from a failed reload or start are waiting for another reload. They are not in force,
  /// although they are neither excluded nor named in `error`.
  bool is_retrying = false;
};

}  // namespace muster::edge
