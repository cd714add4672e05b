#include "cluster/core/standing.hpp"

#include <algorithm>
#include <cstddef>

#include "cluster/core/election.hpp"
#include "cluster/core/provenance.hpp"

namespace muster::cluster {
namespace {

/// A minority declares the other nodes dead one by one, so it can elect a publisher before it knows
/// that it is a minority. This exceeds the longest interval between two alerts of a monitor.
constexpr Duration kNewTermProbation{10'000};

/// The other members, as far as they matter for the standing.
struct Census {
  std::size_t alive = 1;  // these two include this node
  std::size_t known = 1;
  // Live publishers that have a master.
  const Member* established = nullptr;
  const Member* provisional = nullptr;

  Census(std::span<const Member> members, const NodeId& self) {
    for (const Member& member : members) {
      if (member.id == self || member.status == MemberStatus::left) continue;
      ++known;
      if (member.status != MemberStatus::alive) continue;
      ++alive;
      if (member.tag(kRoleKey) != to_string(Role::publisher) || member.tag(kReachKey) == "no") {
        continue;
      }
      (Standing::is_provisional(member) ? provisional : established) = &member;
    }
  }
  bool is_minority() const noexcept { return alive * 2 <= known; }
};

}  // namespace

bool Standing::is_provisional(const Member& member) {
  const auto provenance = provenance_of(member);
  return provenance && provenance->provisional;
}

std::optional<NodeId> Standing::update(std::span<const Member> members, const Self& self,
                                       TimePoint now) {
  const Census census{members, self_};
  alone_ = census.alive == 1;
  const bool feeds = self.publishes && self.has_master;
  if (!provisional_ && !self.publishes) probation_since_ = now;
  if (!provisional_ && census.established == nullptr) {
    // A minority can take 10 s to declare its publisher dead, and has_gap() misses that time. Of
    // two nodes, each immediately detects the other's failure.
    const bool lost_publisher =
        census.known > 2 && probation_since_ && now - *probation_since_ < kNewTermProbation;
    const bool was_away =
        self.has_replica && census.is_minority() && (lost_publisher || (has_gap(now) && !feeds));
    const bool joins = census.provisional != nullptr && !self.publishes &&
                       (!self.has_replica || census.is_minority());
    provisional_ = was_away || joins;
  }
  if (feeds || census.established != nullptr || (provisional_ && census.provisional != nullptr)) {
    confirmed_at_ = now;
  }
  if (provisional_ && census.established != nullptr) {
    provisional_ = false;
    probation_since_.reset();
    // If the node's own publisher has become established, the replica is that publisher's.
    const NodeId& publisher = census.established->id;
    const bool keeps = std::exchange(provisional_publisher_, {}) == publisher && !self.publishes;
    return keeps ? std::nullopt : std::optional{publisher};
  }
  // No node has a master. The others must not keep ignoring this node's agent and static VIPs.
  const auto is_established = [this](const Member& member) {
    return member.id != self_ && member.status == MemberStatus::alive && !is_provisional(member);
  };
  if (provisional_ && has_gap(now) && !census.is_minority() &&
      std::ranges::any_of(members, is_established)) {
    provisional_ = false;
    return provisional_publisher_ = NodeId{};
  }
  if (provisional_ && census.provisional != nullptr) {
    provisional_publisher_ = census.provisional->id;
  }
  if (!provisional_) return std::nullopt;
  if (!feeds || !self.is_verified || alone_ || census.is_minority()) {
    probation_since_.reset();
  } else if (!probation_since_) {
    probation_since_ = now;
  } else if (now - *probation_since_ >= kProbation) {
    provisional_ = false;
    probation_since_.reset();
  }
  return std::nullopt;
}

void Standing::begin_term(bool has_replica, bool master_recovers) {
  provisional_publisher_ = {};
  provisional_ = provisional_ || (!has_replica && (alone_ || master_recovers));
  if (provisional_) probation_since_.reset();
}

}  // namespace muster::cluster
