#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "base/member.hpp"
#include "base/mesos_leader.hpp"
#include "base/time.hpp"
#include "daemon/health/health.hpp"

namespace muster::daemon {

/// Tracks which other nodes are down.
class DownNodes {
 public:
  /// A host that is down for this long counts as removed, although gossip lists it for a day.
  static constexpr std::chrono::hours kRemovedAfter{1};

  struct Addresses {
    std::vector<std::string> hosts;
    std::vector<std::string> daemons;  // whose host is up
  };
  Addresses update(const std::vector<Member>& members, TimePoint now);

 private:
  std::map<NodeId, TimePoint> down_since_;
};

struct GossipHealth {
  bool has_state = true;
  std::size_t alive = 1;  // includes this node
  std::uint16_t port = 0;
  DownNodes::Addresses down = {};
  bool isolated = false;      // none of several other nodes is reachable
  bool duplicate_id = false;  // another node has this node's ID
  std::string error = {};     // GossipModule::error()
  std::chrono::nanoseconds state_age{0};
  bool is_publisher = false;
  std::string publisher = {};  // the address of another node that publishes, if one is known
  bool publisher_has_no_master = false;
  std::string rejection = {};  // why other nodes reject this node's handshake, if they do
  std::string key_id = {};     // of the key that encrypts
  std::map<std::string, std::string> failed_handshakes = {};  // the cause, by peer address
  MesosLeader leader = {};                                    // the one that this node follows
  /// The leaders that conflict with it, by the address of one node that follows each.
  std::map<std::string, MesosLeader> other_leaders = {};
  bool has_joined = false;  // this process has met a node that follows the same Mesos leader
  bool had_peers = false;   // this run or the previous one had, or gossip.join begins with one
  Duration listening_for{0};
  Duration publisher_live_for{0};        // since another node has been publishing with a master
  std::string untrusted_publisher = {};  // the address of one that gossip.publishers excludes
  std::string signing_error = {};        // why this node's signing key is unusable
  std::vector<std::string> unsupported_nodes = {};  // see find_unsupported_nodes()
};

/// Returns the address and version of each live member that is too old to share a cluster with this
/// release: "10.0.0.2 (0.8.0)".
std::vector<std::string> find_unsupported_nodes(const std::vector<Member>& members);

/// Returns a phrase for messages: "the Mesos leader 10.0.0.1:5050 (ID b60db76d-...)".
std::string describe_leader(const MesosLeader& leader);
/// Describes how this node is separated from the cluster, or returns an empty string if it is not.
std::string partition_text(const GossipHealth& gossip);
void check_gossip(const GossipHealth& gossip, HealthReport& report);

}  // namespace muster::daemon
