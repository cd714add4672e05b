#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include <boost/asio/steady_timer.hpp>

#include "base/io/log_once.hpp"
#include "daemon/gossip/cluster_query.hpp"
#include "daemon/gossip/fact_records.hpp"
#include "daemon/gossip/shard_owner.hpp"
#include "daemon/runtime.hpp"

namespace muster::daemon {

/// The query for a node's facts. Its argument is "shared" or "all", and its response an
/// api::AppPart.
inline constexpr const char* kFactsTopic = "app_facts";

/// Shares app facts with all nodes, as records that are written when a fact changes.
///
/// A node without a required signing key cannot write records, so it advertises the revision of its
/// facts in kAppFactsTag. The publisher fetches each revision and writes the records. Without such
/// a publisher, each node fetches it.
class FactSharing final : private ShardOwner {
 public:
  using Facts = std::vector<api::AppFact>;

  FactSharing(Runtime& runtime, GossipModule& gossip);
  void start(TaskGroup& tasks);

  /// Sets this node's shared facts. Only the first FactRecords::kMaxPerSource count.
  void publish(const Facts& facts);
  /// Returns the shared facts of the other live nodes.
  Facts remote() const;
  /// Asks all other nodes for their facts, including those that they do not share.
  asio::awaitable<Facts> query_all();

 private:
  struct Peer {
    TimePoint alive_since;
    bool may_write = false;
  };
  /// A node whose facts this node fetches.
  struct Source {
    std::string tag;
    std::string fetched_tag;
    TimePoint next_query;
    std::vector<SharedFact> facts;
  };

  void set_identity(const NodeId& self, std::uint32_t epoch, bool may_write) override;
  void receive(std::span<const cluster::RecordWrite> records) override;
  cluster::OwnShards take_writes() override;
  void after_election(std::span<const Member> members) override;
  void update(std::span<const Member> members) override;

  void update_peers(std::span<const Member> members, TimePoint now);
  void update_sources(std::span<const Member> members, bool has_other_relay, TimePoint now);
  void advertise();
  asio::awaitable<void> fetch();
  /// Returns the facts of the other nodes that have responded.
  asio::awaitable<std::map<NodeId, Facts>> run_query(ClusterQueries::Query query);

  Runtime& runtime_;
  GossipModule& gossip_;
  FactRecords records_;
  std::map<NodeId, Peer> peers_;
  std::map<NodeId, TimePoint> departed_;  // the peers that are not alive, and when they last were
  TimePoint updated_at_{};
  std::map<NodeId, Source> sources_;
  asio::steady_timer sources_added_{runtime_.context, TimePoint::max()};  // signals by cancel()
  std::uint64_t revision_ = 0;                                            // of this node's facts
  bool has_facts_ = false;
  bool may_write_ = false;
  bool is_relay_ = false;
  LogOnce log_once_;
};

}  // namespace muster::daemon
