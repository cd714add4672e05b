#pragma once

#include <string>

namespace muster {

/// A leading Mesos master, as it describes itself.
struct MesosLeader {
  /// The random ID of the master's process, which is the same through any proxy. Empty if unknown.
  std::string id = {};
  std::string address = {};  // only for messages

  bool is_known() const noexcept { return !id.empty(); }
  friend bool operator==(const MesosLeader&, const MesosLeader&) = default;
};

}  // namespace muster
