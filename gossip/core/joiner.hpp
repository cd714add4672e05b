#pragma once

#include <cstddef>
#include <vector>

#include "base/rng.hpp"
#include "gossip/core/member_table.hpp"
#include "gossip/core/options.hpp"
#include "gossip/core/outbox.hpp"

namespace muster::gossip {

/// Sends Join messages to the seeds and to dead members, so that a new node finds the cluster and
/// the sides of a partition find each other again.
class Joiner {
 public:
  Joiner(const MemberTable& table, const NodeUid& self, const Timing& timing, Rng& rng,
         std::vector<Endpoint> seeds, TimePoint now);

  /// A changed list is contacted at once.
  void set_seeds(std::vector<Endpoint> seeds, TimePoint now);
  void on_timer(TimePoint now, Outbox&);
  TimePoint next_deadline() const noexcept { return next_attempt_; }

 private:
  Join join_message() const;
  void shuffle_seeds();
  void contact_seeds(std::size_t count, Outbox&);
  void contact_dead_member(TimePoint now, Outbox&);

  const MemberTable& table_;
  NodeUid self_;
  const Timing& timing_;
  Rng& rng_;
  std::vector<Endpoint> seeds_;
  std::vector<Endpoint> shuffled_seeds_;
  std::size_t next_seed_ = 0;  // an index into shuffled_seeds_
  std::size_t untried_seeds_ = 0;
  TimePoint next_attempt_;
  Duration backoff_;
  TimePoint fast_retries_until_;
  TimePoint next_seed_retry_{};
  TimePoint next_dead_retry_{};
};

}  // namespace muster::gossip
