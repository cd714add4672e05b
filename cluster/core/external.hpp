#pragma once

// Static VIPs: services outside Mesos, declared in the configuration files of nodes.
//
// Each node writes its declarations to a separate shard, so all nodes know them. The publisher
// selects one declaration per VIP and publishes its backends as tasks (static_backends.hpp). While
// no publisher works, each node applies the same selection to its own view.
//
// Living nodes outvote nodes that are down. The entry that is in use stays in use while one of them
// has it. If their names resolve differently, the most common result wins, then the one in use, and
// then that of the lowest node ID. The declaration of a node that is down lasts until gossip
// forgets that node.

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/cluster_delta.hpp"
#include "base/external_vip.hpp"
#include "base/member.hpp"
#include "base/observation.hpp"
#include "base/time.hpp"
#include "cluster/core/node_addresses.hpp"
#include "cluster/core/own_shards.hpp"
#include "cluster/core/records.hpp"
#include "cluster/core/static_backends.hpp"
#include "cluster/core/table.hpp"

namespace muster::cluster {

/// Returns true if the view contains the pseudo agent of static VIPs.
bool has_external(const Table& view);

/// The declarations of all nodes. Only VIPs whose inputs changed are evaluated again, so an idle
/// cluster costs nothing. Sans-I/O and single-threaded.
class External {
 public:
  /// A node that has just started may not have received all declarations. For this long, it removes
  /// a VIP only if it saw the withdrawal.
  static constexpr Duration kSettle{60'000};
  /// A node whose daemon stopped keeps its vote for this long, so that a restart moves no traffic.
  static constexpr Duration kRestartGrace{10'000};
  /// Gossip does not tell a new daemon about dead nodes. Their VIPs stay for as long as gossip
  /// would have remembered them.
  static constexpr Duration kKeepUnknown = std::chrono::hours{24};
  static constexpr std::size_t kMaxNodes = 1000;  // that declare static VIPs

  /// Without gossip, no other node declares anything, so `settle` should be 0.
  External(const std::vector<ExternalVip>& declared, TimePoint now, Duration settle = kSettle);
  /// Sets this node's ID; not called without gossip. If other nodes would reject its records
  /// (`may_write` is false), this node declares nothing.
  void set_self(const NodeId& self, bool may_write);
  /// Replaces this node's declarations.
  void declare(const std::vector<ExternalVip>& declared);
  /// Replaces this node's report of claimed addresses; see NodeAddresses.
  void report_addresses(std::set<IpAddress> addresses);
  const NodeAddresses& node_addresses() const noexcept { return node_addresses_; }
  /// Returns the records that this node must replicate.
  OwnShards take_own() { return std::exchange(own_out_, {}); }

  /// Applies replicated records from shards of kind `external`.
  void receive(std::span<const RecordWrite>);
  /// Takes the complete member list, sorted by ID. Call it periodically.
  void set_members(std::span<const Member>, TimePoint now);
  /// Takes every change of the view.
  void note(const ClusterDelta&);

  /// Brings disputes() up to date. Call it periodically.
  void update(const Table& view, TimePoint now);
  /// Calls update(), and returns the changes that make `view` match the selected declarations.
  Observation difference(const Table& view, TimePoint now);
  /// Appends difference() to a Mesos snapshot, so that the first complete state has static VIPs.
  void add_to(Observation& snapshot, const Table& view, TimePoint now);

  /// A VIP that nodes declare differently.
  struct Dispute {
    std::string vip;                 // "db.external:5432"
    std::vector<std::string> nodes;  // their IDs
    std::string selected;            // the ID of the node whose declaration applies
    friend bool operator==(const Dispute&, const Dispute&) = default;
  };
  const std::map<VipLabel, Dispute>& disputes() const noexcept { return disputes_; }
  /// The IDs of members whose declarations are ignored because of kMaxNodes.
  const std::set<std::string>& ignored_nodes() const noexcept { return ignored_; }

 private:
  /// In order of precedence. An unknown node has not been a member since this daemon started.
  enum class Presence : std::uint8_t { alive, down, unknown, forgotten };
  struct Declaration {
    StaticBackends backends = {};  // never empty in Declarer::vips
    std::string hash = {};         // entry_hash(), if the node's records have it
  };
  struct Declarer {
    Presence presence = Presence::alive;
    std::optional<TimePoint> stopped_at = {};
    std::map<VipLabel, Declaration> vips = {};

    const Declaration& declaration_of(const VipLabel& vip) const;
  };
  using Declarers = std::map<std::string, Declarer>;

  ShardId own_shard() const { return {ShardKind::external, AgentId{self_}}; }
  void write_changes(const VipLabel& vip, const Declaration& before, const Declaration& after);
  void withdraw_if_stale(const RecordWrite&);
  void receive_backend(const RecordWrite&);
  void note_withdrawal(const VipLabel&);
  Presence presence_of(Declarer&, const Member* member, TimePoint now) const;
  std::set<const Declarer*> nodes_with_entry_of(const VipLabel&, const StaticBackends&) const;
  const Declarers::value_type* select(const VipLabel&, const StaticBackends& served) const;
  void update_dispute(const VipLabel&, const StaticBackends& served);
  static void append_owner_changes(const Table& view, Observation& out);

  std::string self_;
  bool may_write_ = true;
  bool has_members_ = false;
  Declarers nodes_;  // by ID; always includes this node
  std::set<std::string> ignored_;
  TimePoint started_;
  TimePoint settled_at_;
  bool settled_ = false;
  /// The backends in the saved state; set by the first update().
  std::optional<std::map<VipLabel, StaticBackends>> restored_;
  std::set<VipLabel> withdrawn_;  // only until settled_at_
  std::set<VipLabel> changed_;    // since the last update()
  std::set<VipLabel> pending_;    // the view may differ from the selected declaration
  std::map<VipLabel, Dispute> disputes_;
  NodeAddresses node_addresses_;
  OwnShards own_out_;
};

}  // namespace muster::cluster
