#pragma once

#include <functional>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "base/member.hpp"
#include "base/mesos_leader.hpp"
#include "base/observation.hpp"
#include "base/time.hpp"
#include "cluster/core/participant.hpp"

namespace muster::cluster {

/// The gossip node and the Mesos observer of one daemon. The daemon and the simulation implement
/// it.
class CoordinatorIo {
 public:
  using MemberList = std::shared_ptr<const std::vector<Member>>;
  struct MasterSession {
    bool is_live = false;      // it is open, and has not stalled
    bool hides_tasks = false;  // the master responds, but does not show the tasks to this node
  };

  CoordinatorIo() = default;
  CoordinatorIo(const CoordinatorIo&) = delete;
  CoordinatorIo& operator=(const CoordinatorIo&) = delete;
  virtual ~CoordinatorIo() = default;

  /// Returns all members, including this node. Never null. A new pointer counts as a change.
  virtual MemberList members() const = 0;
  /// See LeaderChoice::set_seeds().
  virtual std::vector<Endpoint> seeds() const = 0;
  /// See Standing::Self::silent_peers.
  virtual unsigned silent_peers() const = 0;
  /// Called after each election, with the members that took part.
  virtual void after_election(const MemberList& members) = 0;

  // The gossip node must carry out these calls in their order.
  virtual void stop_publishing() = 0;
  /// Forgets all shards that other nodes have written, without informing them.
  virtual void discard_foreign_shards() = 0;
  /// Forgets the shards of published_prefixes(), without informing other nodes.
  virtual void discard_published_shards() = 0;
  virtual void set_election_tags(std::map<std::string, std::string> tags) = 0;
  /// Takes over the shards of published_prefixes() under a new term.
  virtual void begin_publishing() = 0;
  /// Passes all records to the Cluster, after those that are already queued. Calls `on_start`,
  /// which may be empty, just before the first of them.
  virtual void read_replica(std::function<void()> on_start) = 0;

  virtual MasterSession master_session() const = 0;
  /// Opens or closes the session with the master. It is called for each change of the role.
  virtual void set_observing(bool observes) = 0;
  /// Restarts the session, so that the next observation is a snapshot.
  virtual void request_snapshot() = 0;
  /// Queries the masters for their leader, and later calls Coordinator::on_leader_response().
  virtual void query_leader() = 0;

  /// Destroys a large object outside the control thread.
  virtual void dispose(std::shared_ptr<void> object) = 0;
};

/// Decides when a Participant holds an election, and carries out the resulting Steps. The daemon
/// and the simulation only report events.
class Coordinator {
 public:
  static constexpr Duration kTickInterval{500};

  Coordinator(Participant& participant, CoordinatorIo& io) : participant_{participant}, io_{io} {}

  /// Call it at the start, and then every kTickInterval. Returns true if it held an election,
  /// which it does only after a change or a deadline.
  bool on_tick(TimePoint now);
  /// Returns true if the changes caused an election. An election visits all members, so it is
  /// skipped if only live followers have changed.
  bool on_members_changed(std::span<const Member> changed, TimePoint now);
  /// Call it when another node publishes under a higher term.
  void on_superseded(TimePoint now);
  /// The leader is unknown if the query failed.
  void on_leader_response(const MesosLeader& leader, TimePoint now);
  /// Returns true if the Cluster should apply this observation of `leader`.
  bool admit(const Observation& observation, const MesosLeader& leader, TimePoint now);

 private:
  void elect(TimePoint now);
  void read_inputs();
  bool reaches_master() const;
  void perform(Steps steps);

  Participant& participant_;
  CoordinatorIo& io_;
  CoordinatorIo::MemberList members_;
};

}  // namespace muster::cluster
