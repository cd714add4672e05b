#include "cluster/core/leader_check.hpp"

#include <array>

#include "cluster/core/provenance.hpp"

namespace muster::cluster {
namespace {

/// The mean delay for each node of the cluster, by urgency.
constexpr std::array kDelayPerNode{Duration{5'000}, Duration{1'000}, Duration{20}};

}  // namespace

LeaderCheck::LeaderCheck(bool has_masters, std::uint64_t seed)
    : has_masters_{has_masters}, starting_{has_masters}, rng_{seed} {}

bool LeaderCheck::take_query(Urgency urgency, std::size_t nodes, TimePoint now) {
  if (running_since_ && now - *running_since_ >= kPatience) {
    leader_ = {};
    starting_ = false;
  }
  if (!has_masters_ || running_since_) return false;
  if (!due_ || urgency != urgency_) {
    const Duration per_node = kDelayPerNode.at(static_cast<std::size_t>(urgency));
    const std::uint64_t mean = static_cast<std::uint64_t>(per_node.count()) * nodes;
    due_ = now + Duration{mean / 2 + rng_.below(mean + 1)};
    urgency_ = urgency;
  }
  if (!starting_ && now < *due_) return false;
  due_.reset();
  running_since_ = now;
  return true;
}

void LeaderCheck::finish(const MesosLeader& leader) {
  leader_ = sanitized(leader);
  checked_at_ = running_since_.value_or(checked_at_);
  running_since_.reset();
  starting_ = false;
}

}  // namespace muster::cluster
