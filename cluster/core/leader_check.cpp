#include "cluster/core/leader_check.hpp"

#include <array>
#include <utility>

#include "cluster/core/provenance.hpp"

namespace muster::cluster {

bool LeaderCheck::take_query(LeaderState state, std::size_t nodes, TimePoint now) {
  if (running_since_ && now - *running_since_ >= kPatience) {
    leader_ = {};
    checked_at_ = running_since_;
  }
  if (!has_masters_ || running_since_) return false;
  if (std::exchange(state_, state) != state || !due_) {
    constexpr std::array<std::uint64_t, 3> kMeanDelayPerNodeMs{5'000, 1'000, 20};  // by state
    const std::uint64_t mean = kMeanDelayPerNodeMs.at(static_cast<std::size_t>(state)) * nodes;
    due_ = now + Duration{mean / 2 + rng_.below(mean + 1)};
  }
  if (!is_starting() && now < *due_) return false;
  due_.reset();
  running_since_ = now;
  return true;
}

void LeaderCheck::finish(const MesosLeader& leader) {
  leader_ = sanitized(leader);
  checked_at_ = std::exchange(running_since_, std::nullopt);
}

void LeaderCheck::add_deadlines(NextDeadline& next) const {
  if (running_since_) next.add(*running_since_ + kPatience);
  if (due_) next.add(*due_);
}

}  // namespace muster::cluster
