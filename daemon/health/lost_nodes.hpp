#pragma once

#include <chrono>
#include <map>
#include <string>
#include <vector>

#include "base/member.hpp"
#include "base/time.hpp"

namespace muster::daemon {

/// What people know a node by: its address.
std::string address_of(const Member& member);

/// Which other nodes are missing. A host that has been away for kGone is taken for one that was
/// removed: gossip lists the dead for a day.
class LostNodes {
 public:
  static constexpr std::chrono::hours kGone{1};

  struct Found {
    std::vector<std::string> hosts;    // addresses of those that do not answer
    std::vector<std::string> daemons;  // of those where only the daemon does not
  };
  Found look(const std::vector<Member>& members, TimePoint now);

 private:
  std::map<NodeId, TimePoint> down_since_;
};

}  // namespace muster::daemon
