#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/steady_timer.hpp>

#include "cluster/core/coordinator.hpp"
#include "daemon/gossip/cluster_query.hpp"
#include "daemon/gossip/gossip_health.hpp"
#include "daemon/gossip/member_cache.hpp"
#include "daemon/gossip/node_identity.hpp"
#include "daemon/gossip/peer_discovery.hpp"
#include "daemon/gossip/publishers.hpp"
#include "daemon/gossip/replicator.hpp"
#include "daemon/runtime.hpp"
#include "gossip/io/node.hpp"

namespace muster::daemon {

/// Connects this node to the others: membership, the publisher election, this node's tags, and
/// replication. Without gossip, there are no members, and tags and records go nowhere.
class GossipModule final : public Module, private cluster::CoordinatorIo {
 public:
  using Tags = std::map<std::string, std::string>;

  /// The result of the last election, which is at most half a second old.
  struct Status {
    cluster::Role role = cluster::Role::follower;
    NodeId publisher;                   // empty if none is known
    std::string publisher_address;      // of another node that publishes
    bool publisher_has_master = false;  // both are false while a new publisher connects
    bool publisher_has_no_master = false;
    std::size_t alive = 0;
    std::size_t known = 0;
  };

  GossipModule(Runtime& runtime, ClusterState& state);
  ~GossipModule() override;

  /// Opens the sockets and joins the cluster. Returns false after logging an error.
  bool listen();
  /// Leaves the cluster gracefully. Call it after the control thread has stopped.
  void stop();
  void add_routes(Router& router) override;
  void start(TaskGroup& tasks) override;
  void add_status(api::Status& status, TimePoint now) const override;
  void check_health(HealthReport& report) override;
  void check_readiness(std::vector<std::string>& reasons) const override;
  std::uint64_t revision() const override;

  /// Routes the records of one shard kind to `owner`. Call it from a module's constructor.
  /// With `only`, `owner` receives just that record kind, instead of the shard kind's owner.
  void attach(cluster::ShardKind kind, ShardOwner& owner,
              std::optional<cluster::RecordKind> only = {}) {
    replicator_.attach({kind, only, &owner});
  }
  /// Advertises a key and value to all nodes. An empty value removes the tag.
  void set_tag(std::string_view key, std::string_view value);
  /// Like set_tag(), but other nodes see all the changes together.
  void set_tags(const Tags& tags);
  /// Advertises one of the relay constants of capabilities.hpp, or none if `capability` is empty.
  void set_relay_capability(std::string_view capability);
  /// Replicates the pending records of the cluster state and of all owners.
  void flush();
  void write(cluster::OwnShards shards);
  ClusterQueries& queries() noexcept { return queries_; }

  /// Lets the election start and stop the connection to the Mesos master.
  void set_observer(mesos::Observer& observer);
  /// Returns true if the cluster state should apply this observation of the master.
  bool admit(const Observation& observation);

  bool has_keys() const { return !key_ids_.empty(); }
  const std::vector<std::string>& key_ids() const noexcept { return key_ids_; }
  /// Reads the key file again. Returns an error, in which case the keys stay unchanged. Unless
  /// `force` is set, a file that would cut this node off is an error.
  std::string reload_keys(bool force);

  bool enabled() const noexcept { return publishers_.has_value(); }
  /// Returns true if this node depends on another node for the master's state.
  bool is_follower() const noexcept {
    return enabled() && status_.role != cluster::Role::publisher;
  }
  /// Returns true if this node reaches other nodes. A single node can declare only a few others
  /// dead, so the number of live members does not suffice.
  bool has_peers() const {
    return node_ != nullptr && status_.alive > 1 && !node_->stats().isolated;
  }
  const NodeId& self() const noexcept { return identity_.id(); }
  const Status& status() const noexcept { return status_; }
  /// Returns the input of the last health check, or null without gossip.
  const GossipHealth* health() const noexcept { return enabled() ? &health_ : nullptr; }
  /// Returns all members, without the role tags of nodes that may not publish. Never null.
  gossip::MemberList members() const override;
  /// Returns all members with unverified role tags. Both lists are sorted by ID, and their pointers
  /// change only with the members.
  gossip::MemberList advertised_members() const;
  /// Returns the live members that advertise the tag.
  std::vector<Member> members_with_tag(std::string_view key) const;
  /// Returns the members that are not alive. The result is valid until the next call.
  const std::vector<Member>& unavailable_members() const;
  /// Returns true if nodes accept the records of this member.
  bool may_write(const Member& member) const {
    return !publishers_ || publishers_->may_write(member);
  }
  /// Returns why other nodes reject this node's records, or an empty string if they accept them.
  std::string signing_error() const { return publishers_ ? publishers_->hindrance() : ""; }
  /// Returns why this node cannot join or synchronize, or an empty string.
  std::string error() const;
  /// Returns how long this node's replica has differed from the others. Requires gossip.
  std::chrono::nanoseconds state_age() const { return node_->stats().state_age; }

 private:
  std::string election_error() const;
  std::vector<gossip::Key> read_keys();
  void require_shared_key() const;
  std::string untrusted_publisher() const;
  void join_election();
  gossip::NodeOptions node_options();
  gossip::NodeCallbacks node_callbacks();
  Tags metadata() const;
  void advertise_agent_id();
  void tick();
  void update_owners();
  bool has_met_own_cluster(const std::vector<Member>& members) const;
  asio::awaitable<void> run_leader_queries();
  void update_status(const std::vector<Member>& members);
  void on_members(const std::vector<Member>& changed);
  void record_member_changes(const std::vector<Member>& changed);

  // cluster::CoordinatorIo
  std::vector<Endpoint> seeds() const override;
  unsigned silent_peers() const override { return node_->silent_peers(); }
  void after_election(const gossip::MemberList& members) override;
  void stop_publishing() override;
  void discard_foreign_shards() override;
  void discard_published_shards() override;
  void set_election_tags(Tags tags) override;
  void begin_publishing() override;
  void read_replica(std::function<void()> on_start) override;
  MasterSession master_session() const override;
  void set_observing(bool observes) override;
  void request_snapshot() override;
  void query_leader() override;
  void dispose(std::shared_ptr<void> object) override;

  Runtime& runtime_;
  ClusterState& state_;
  NodeIdentity identity_{runtime_};
  Replicator replicator_{runtime_, state_};
  PeerDiscovery discovery_{runtime_};
  ClusterQueries queries_{runtime_.control(), *this};
  mesos::Observer* observer_ = nullptr;  // null if no masters are configured
  // These are empty or null without gossip.
  std::optional<Publishers> publishers_;
  prometheus::Gauge* is_publisher_gauge_ = nullptr;
  std::optional<cluster::Participant> participant_;  // empty until listen()
  std::optional<cluster::Coordinator> coordinator_;  // empty until listen()
  std::unique_ptr<gossip::Node> node_;               // null until listen()
  /// Expires when the masters must be queried for their leader.
  asio::steady_timer query_timer_{runtime_.context, TimePoint::max()};

  Tags election_tags_;
  Tags tags_;
  std::string_view relay_capability_;
  std::vector<std::string> key_ids_;  // the first key encrypts
  Status status_;
  gossip::MemberList own_members_;  // of the last election, without other clusters
  MemberCache<gossip::MemberList> vetted_;
  MemberCache<std::vector<Member>> unavailable_;
  MemberCache<std::vector<Member>> working_publishers_;
  MemberCache<std::vector<std::string>> unsupported_nodes_;
  mutable std::map<std::string, MemberCache<std::vector<Member>>> tagged_;  // by key
  DownNodes down_nodes_;
  GossipHealth health_;
  TimePoint listening_since_{};
  std::optional<TimePoint> publisher_live_since_;
  unsigned ticks_ = 0;
};

}  // namespace muster::daemon
