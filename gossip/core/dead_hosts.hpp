#pragma once

// Anti-entropy covers only live members. A node that has just started would therefore send clients
// to a dead host until Mesos removes it. Its peers tell it about such hosts instead.

#include <chrono>
#include <cstddef>
#include <map>
#include <vector>

#include "gossip/core/member_table.hpp"
#include "gossip/core/outbox.hpp"

namespace muster::gossip {

/// Older deaths are not reported, so that restarts do not pass a retired host on forever.
inline constexpr std::chrono::hours kMaxDeadHostAge{1};
/// Bounds the response to a Join, and the probes of its receiver.
inline constexpr std::size_t kMaxDeadHosts = 64;

/// Sends the hosts that have died most recently.
void send_dead_hosts(const MemberTable& table, const Endpoint& to, TimePoint now, Outbox& out);

/// Verifies the dead hosts that peers report, because the peer itself can be partitioned.
class DeadHostVerifier {
 public:
  /// The time for one round trip to the host, with a margin for a distant one.
  static constexpr Duration kProbeTimeout{300};

  /// Probes the host's daemon and its Mesos agent, unless the member is already known.
  void on_report(const DeadHost& report, const MemberTable& table, TimePoint now, Outbox& out);
  /// The member's daemon has responded, or its host has accepted or refused a connection.
  void on_response(const NodeUid& uid) { pending_.erase(uid); }
  /// Returns the members that have stayed silent. The heartbeat timer calls this often enough.
  std::vector<MemberTable::Entry> take_confirmed(TimePoint now);

 private:
  struct Pending {
    MemberTable::Entry member;
    TimePoint deadline;
  };

  std::map<NodeUid, Pending> pending_;
};

}  // namespace muster::gossip
