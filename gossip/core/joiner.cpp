#include "gossip/core/joiner.hpp"

#include <algorithm>
#include <utility>

namespace muster::gossip {
namespace {

// The backoff of a node that has not joined yet.
constexpr Duration kMinJoinBackoff{200};
constexpr Duration kMaxJoinBackoff{5'000};
/// A former cluster can contact a starting node first, and a Join to its own seeds can be lost.
constexpr Duration kFastRetryTime{2'000};
/// A joined node keeps contacting the seeds, or two clusters that share them would never merge.
constexpr Duration kSeedRetryInterval{5'000};
constexpr std::size_t kAgentProbesPerSecond = 10;  // from all nodes together
constexpr std::size_t kMinSeedsPerAttempt = 3;
constexpr std::size_t kMaxSeedsPerAttempt = 32;

}  // namespace

Joiner::Joiner(const MemberTable& table, const NodeUid& self, const Timing& timing, Rng& rng,
               std::vector<Endpoint> seeds, TimePoint now)
    : table_{table},
      self_{self},
      timing_{timing},
      rng_{rng},
      seeds_{std::move(seeds)},
      next_attempt_{now},
      backoff_{kMinJoinBackoff},
      fast_retries_until_{now + kFastRetryTime} {
  shuffle_seeds();
  next_seed_retry_ = now + kSeedRetryInterval + Duration{rng_.below(5'000)};
}

void Joiner::set_seeds(std::vector<Endpoint> seeds, TimePoint now) {
  if (seeds == seeds_) return;
  seeds_ = std::move(seeds);
  shuffle_seeds();
  next_attempt_ = now;
  backoff_ = kMinJoinBackoff;
}

void Joiner::on_timer(TimePoint now, Outbox& out) {
  if (now < next_attempt_) return;
  // In a long list, such as all Mesos agents, most seeds may not run muster, so try more at once.
  const std::size_t batch = std::min(seeds_.size() / 32, kMaxSeedsPerAttempt);
  // Try every seed once even after joining, because the first to respond may know few members.
  const bool first_round = untried_seeds_ > 0;
  const bool alone = table_.alive() <= 1;
  if (alone || first_round || now < fast_retries_until_) {
    contact_seeds(std::max(batch, kMinSeedsPerAttempt), out);
    next_attempt_ = now + backoff_ + Duration{rng_.below(100)};
    if (alone && !first_round) backoff_ = std::min(backoff_ * 2, kMaxJoinBackoff);
  } else {
    if (now >= next_seed_retry_) {
      contact_seeds(std::max<std::size_t>(batch, 1), out);
      next_seed_retry_ = now + kSeedRetryInterval + Duration{rng_.below(2'500)};
    }
    backoff_ = kMinJoinBackoff;
    next_attempt_ = now + timing_.heal + Duration{rng_.below(200)};
  }
  if (now >= next_dead_retry_) contact_dead_member(now, out);
}

Join Joiner::join_message() const {
  const MemberTable::Entry& self = *table_.find(self_);
  return Join{{self.head(), self.profile}};
}

/// Each node uses its own order, which spreads the load over the seeds.
void Joiner::shuffle_seeds() {
  shuffled_seeds_ = seeds_;
  shuffle(shuffled_seeds_, rng_);
  next_seed_ = 0;
  untried_seeds_ = shuffled_seeds_.size();
}

void Joiner::contact_seeds(std::size_t count, Outbox& out) {
  const Join join = join_message();
  for (std::size_t i = 0; i < std::min(count, shuffled_seeds_.size()); ++i) {
    const Endpoint& seed = shuffled_seeds_[next_seed_];
    next_seed_ = (next_seed_ + 1) % shuffled_seeds_.size();
    if (untried_seeds_ > 0) --untried_seeds_;
    const bool is_member =
        std::any_of(table_.entries().begin(), table_.entries().end(), [&](const auto& entry) {
          const auto& endpoints = entry.profile->endpoints;
          return entry.alive() && std::ranges::find(endpoints, seed) != endpoints.end();
        });
    if (!is_member) out.send(seed, join);
  }
}

void Joiner::contact_dead_member(TimePoint now, Outbox& out) {
  next_dead_retry_ = now + timing_.heal;
  std::vector<const MemberTable::Entry*> dead;
  for (const auto& entry : table_.entries()) {
    if (!entry.alive() && entry.status != MemberStatus::left) dead.push_back(&entry);
  }
  if (dead.empty()) return;
  const auto& entry = *dead[rng_.below(dead.size())];
  for (const Endpoint& endpoint : table_.ways(entry)) out.send(endpoint, join_message());
  // A host can return and run new tasks without its daemon. It then counts as up until the daemon
  // is back, so that a flapping host does not keep adding and removing backends.
  if (entry.status == MemberStatus::host_down && entry.profile->agent_endpoint &&
      rng_.below(table_.alive()) < kAgentProbesPerSecond) {
    for (const Endpoint& endpoint : table_.agent_ways(entry)) {
      out.host_probes.push_back({entry.uid, endpoint});
    }
  }
}

}  // namespace muster::gossip
