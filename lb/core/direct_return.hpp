#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "base/prefix.hpp"
#include "base/task.hpp"
#include "base/time.hpp"
#include "lb/core/node_ranking.hpp"
#include "lb/core/plan.hpp"
#include "lb/core/return_mode.hpp"

/// Decides what this node relays for direct return (ADR 020).
namespace muster::lb {

class VipTable;

/// The name must not begin with "mu", which the overlay's rules reserve for containers.
inline constexpr const char* kReturnDevice = "vip-muster";
inline constexpr std::uint16_t kReturnPort = 61423;  // UDP

/// Each address needs up to 8,192 map elements in the kernel.
inline constexpr std::size_t kMaxReturnAddresses = 32;
/// A packet may have to visit all nodes, and each visit costs one of its usual TTL of 64.
inline constexpr std::size_t kMaxReturnNodes = 40;
/// How long a node that has stopped relaying stays in the rankings, for its open connections.
inline constexpr std::chrono::hours kFormerRelayTime{1};
/// How long a node whose daemon is down receives new connections. This covers a restart. Later, its
/// kernel state may be gone, as after a reboot.
inline constexpr std::chrono::seconds kStoppedRelayTime{60};

/// The desired state of the kernel.
struct ReturnPlan {
  /// The nodes of each address in `services`, sorted.
  std::map<IpAddress, std::vector<RankedNode>> rankings = {};
  /// Packets that belong to no local connection and start none follow the ranking.
  std::set<Vip> services = {};
  /// New connections follow it, too. Those to the other services are masqueraded.
  std::set<Vip> direct = {};
  /// The kernel sends new connections to a task on this node.
  std::set<Vip> served = {};
  friend bool operator==(const ReturnPlan&, const ReturnPlan&) = default;
};

struct RelayNodes {
  IpAddress self;
  bool can_self_relay = true;
  /// Whether each other member can relay, by all of its addresses.
  std::map<IpAddress, bool> members = {};
  /// The members whose daemon is down.
  std::set<IpAddress> stopped = {};
};

/// Derives the plan and the modes. It remembers the VIPs and nodes that may still have relayed
/// connections, so that no change of mode breaks one. The cost of plan() is proportional to the
/// tasks of the VIPs that have the option.
class ReturnPlanner {
 public:
  explicit ReturnPlanner(const Prefix& vip_range) : vip_range_{vip_range} {}

  /// Continues the work of a previous run, which has left these services and nodes in the kernel.
  void adopt(const std::set<Vip>& services, const std::set<IpAddress>& nodes, TimePoint now);
  void adopt_senders(const std::set<IpAddress>& senders, TimePoint now);

  /// `applied` has the slots that are in the kernel.
  ReturnPlan plan(const VipTable& table, const AppliedTable& applied, const RelayNodes& nodes,
                  TimePoint now);
  /// Returns the result of the last plan() for each VIP that has the option. A VIP without slots is
  /// `pending`, because the plan would masquerade its first connections.
  const std::map<Vip, ReturnMode>& modes() const noexcept { return modes_; }
  /// Returns the members that were able to relay within kFormerRelayTime of the last plan(). Other
  /// members have no source filter, so their containers can send to the tunnel with their address.
  std::set<IpAddress> senders() const;

 private:
  /// The nodes that run the tasks of one address.
  struct Placement {
    std::vector<RankedNode> ranking;
    std::optional<ReturnMode> obstacle;
  };

  /// A node's serving tasks of one address when its daemon was last known to run.
  struct ProgrammedTasks {
    std::set<TaskKey> serving;
    TimePoint seen_at;
  };

  std::set<Vip> select_requested(const VipTable& table);
  std::set<Vip> update_services(const VipTable& table, const std::set<Vip>& requested);
  Placement place(const VipTable& table, const std::vector<Vip>& vips, const RelayNodes& nodes,
                  TimePoint now);
  /// Returns nothing if the node belongs in no ranking.
  std::optional<NodeTier> tier_of(const IpAddress& node, const RelayNodes& nodes, TimePoint now);
  /// Returns false if the node's daemon is down, and its kernel may not have the tasks `serving`.
  bool has_current_rules(const IpAddress& node, const IpAddress& vip_address,
                         const std::set<TaskKey>& serving, const RelayNodes& nodes, TimePoint now);

  Prefix vip_range_;
  std::set<IpAddress> adopted_nodes_;  // until the first plan
  std::map<std::pair<IpAddress, IpAddress>, ProgrammedTasks>
      programmed_;  // by node and VIP address
  std::map<Vip, ReturnMode> modes_;
  /// The tasks that each service had when it last had the option; nothing after adopt().
  std::map<Vip, std::optional<std::vector<TaskKey>>> services_;
  std::map<IpAddress, TimePoint> relayed_at_;  // when each ranked node was last able to relay
  std::map<IpAddress, TimePoint> senders_;     // the same for all members
};

/// Returns the reason for masquerading that depends only on the VIP, and so applies on every node.
std::optional<MasqueradeReason> find_unsupported(const VipTable& table, const Vip& vip,
                                                 const std::optional<Prefix>& vip_range);

}  // namespace muster::lb
