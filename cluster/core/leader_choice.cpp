#include "cluster/core/leader_choice.hpp"

#include <algorithm>
#include <tuple>
#include <utility>

#include "cluster/core/election.hpp"
#include "cluster/core/provenance.hpp"

namespace muster::cluster {

using Urgency = LeaderCheck::Urgency;

LeaderChoice::LeaderChoice(NodeId self, LeaderOptions options, TimePoint now)
    : self_{std::move(self)},
      seeds_{std::move(options.seeds)},
      check_{options.has_masters, options.random_seed},
      started_{now},
      observer_seen_at_{now} {}

LeaderChoice::Change LeaderChoice::update(std::span<const Member> members, bool feeds,
                                          TimePoint now) {
  const Groups groups = survey(members, now);
  const Group& own = groups.at(leader_.id);
  has_publisher_ = own.publisher != nullptr;
  if (feeds || has_publisher_) published_at_ = now;
  if (own.observers > 0) observer_seen_at_ = now;
  if (leader_.is_known() && own_leader().id == leader_.id) confirmed_ = true;
  urgency_ = feeds && !leader_.is_known() ? Urgency::doubtful : Urgency::routine;
  const Change change = feeds ? Change::none : choose(groups, now);
  has_publisher_ = groups.contains(leader_.id) && groups.at(leader_.id).publisher != nullptr;
  conflicts_.clear();
  for (const Member& member : members) {
    if (member.id != self_) note_conflict(member, groups, feeds || has_publisher_, now);
  }
  return change;
}

// ---- The other members ----

/// Updates peers_, and returns the groups, which include that of this node.
LeaderChoice::Groups LeaderChoice::survey(std::span<const Member> members, TimePoint now) {
  Groups groups{{leader_.id, Group{.leader = leader_}}};
  std::map<NodeId, Peer> former = std::exchange(peers_, {});
  alive_ = 1;
  for (const Member& member : members) {
    const auto [state, leader] = provenance_of(member);
    const bool established = state == ReplicaState::established;
    if (member.id == self_) {
      observes_ = member.tag(kObserverKey) != "no";
      if (established) ++groups.at(leader_.id).established;
      continue;
    }
    Peer& peer = peers_[member.id] = std::move(former[member.id]);
    const bool publishes = is_working_publisher(member);
    if (peer.leader_id != leader.id || peer.publishes != publishes) peer.named_at = now;
    peer.leader_id = leader.id;
    peer.publishes = publishes;
    const bool restarted = std::exchange(peer.epoch, member.epoch) != member.epoch;
    if (restarted && peer.relation == Relation::companion) peer.relation = Relation::restarted;
    if (leader.is_known() && leader.id == leader_.id) peer.relation = Relation::companion;
    if (member.status != MemberStatus::alive) continue;
    ++alive_;
    Group& group = groups.try_emplace(leader.id, Group{.leader = leader}).first->second;
    if (publishes) group.publisher = &peer;
    if (established && peer.relation == Relation::companion) ++group.established;
    if (member.tag(kObserverKey) == "no" || !leader.is_known()) continue;
    ++group.observers;
    if (std::ranges::find_first_of(member.endpoints, seeds_) != member.endpoints.end()) {
      ++group.votes;
    }
  }
  return groups;
}

/// Different leaders are a conflict only while one of them is known to be current.
void LeaderChoice::note_conflict(const Member& member, const Groups& groups, bool has_source,
                                 TimePoint now) {
  Peer& peer = peers_.at(member.id);
  const bool differs = member.status == MemberStatus::alive && !peer.leader_id.empty() &&
                       peer.leader_id != leader_.id;
  if (!differs || !(has_source || groups.at(peer.leader_id).publisher != nullptr)) {
    return peer.apart_since.reset();
  }
  if (!peer.apart_since) peer.apart_since = now;
  if (now - *peer.apart_since < kConflictDelay) return;
  if (has_source) peer.relation = Relation::rival;
  const MesosLeader& leader = groups.at(peer.leader_id).leader;
  if (std::ranges::find(conflicts_, leader, &Conflict::leader) == conflicts_.end()) {
    conflicts_.push_back({member.address(), leader});
  }
}

bool LeaderChoice::is_foreign(const Member& member) const {
  const auto found = peers_.find(member.id);
  if (found == peers_.end()) return false;
  const Peer& peer = found->second;
  return !peer.leader_id.empty() && peer.leader_id != leader_.id &&
         peer.relation != Relation::companion;
}

std::vector<NodeId> LeaderChoice::rivals() const {
  std::vector<NodeId> ids;
  for (const auto& [id, peer] : peers_) {
    if (peer.relation == Relation::rival) ids.push_back(id);
  }
  return ids;
}

// ---- The choice ----

LeaderChoice::Change LeaderChoice::choose(const Groups& groups, TimePoint now) {
  const Group& current = groups.at(leader_.id);
  if (is_contradicted(current)) {
    // A publisher can take some seconds to notice a failover.
    if (!disputed_since_) disputed_since_ = check_.checked_at();
    const Duration grace = confirmed_ ? kConflictDelay : LeaderCheck::kPatience;
    if (check_.checked_at() - *disputed_since_ >= grace) {
      return switch_to(own_leader(), Change::moved);
    }
  } else {
    disputed_since_.reset();
  }
  const auto rank = [this](const Group& group) {
    const bool known = group.leader.is_known();
    return std::tuple{group.publisher != nullptr, known && group.leader.id == own_leader().id,
                      group.votes, known && group.leader.id == leader_.id, known};
  };
  const Group* best = &current;
  bool waits = false;
  for (const auto& [id, group] : groups) {
    if (best == &current && is_missed_successor(group, current)) best = &group;
    // Otherwise, a node that has a leader leaves it only for a working publisher.
    if (rank(group) <= rank(*best) || (leader_.is_known() && group.publisher == nullptr)) continue;
    const Verdict verdict = judge(group, groups, now);
    if (verdict == Verdict::accept) best = &group;
    waits = waits || verdict == Verdict::wait;
  }
  if (best == &current) {
    // Naming its own leader lets the other cluster report the conflict too.
    const auto conflicts = [this](const auto& other) { return is_contradicted(other.second); };
    if (!leader_.is_known() && !has_publisher_ && std::ranges::any_of(groups, conflicts)) {
      leader_ = own_leader();
    }
    if (leader_.is_known() && (!confirmed_ || disputed_since_)) urgency_ = Urgency::doubtful;
    if (waits && !has_publisher_) urgency_ = Urgency::blocking;
    return Change::none;
  }
  if (!leader_.is_known() || continues_replica(*best)) return switch_to(best->leader, Change::none);
  return switch_to(best->leader, has_publisher_ ? Change::moved : Change::rejoined);
}

LeaderChoice::Verdict LeaderChoice::judge(const Group& group, const Groups& groups,
                                          TimePoint now) const {
  // The publisher is of an earlier release, or cannot identify its master.
  if (!group.leader.is_known()) return Verdict::accept;
  if (group.leader.id == own_leader().id || continues_replica(group)) return Verdict::accept;
  if (check_.is_starting()) return Verdict::wait;
  if (!own_leader().is_known()) return judge_by_seeds(group, groups, now);
  // Without a publisher, the members may name a predecessor of this node's leader.
  if (group.publisher == nullptr) return group.votes > 0 ? Verdict::accept : Verdict::reject;
  return is_contradicted(group) ? Verdict::reject : Verdict::wait;
}

LeaderChoice::Verdict LeaderChoice::judge_by_seeds(const Group& group, const Groups& groups,
                                                   TimePoint now) const {
  const Group& current = groups.at(leader_.id);
  // This node's own observers get the time to elect a new publisher.
  const bool may_elect = current.observers > 0 || (observes_ && check_.has_masters());
  if (may_elect && published_at_ && !has_publisher_ && now - *published_at_ < kConflictDelay) {
    return Verdict::reject;
  }
  const bool leads_vote = std::ranges::none_of(
      groups, [&group](const auto& other) { return other.second.votes > group.votes; });
  if (leads_vote && group.votes > current.votes) return Verdict::accept;
  // A former cluster can contact a starting node before its seeds respond.
  if (!seeds_.empty() && now - started_ < LeaderCheck::kPatience) return Verdict::wait;
  const Relation relation =
      group.publisher != nullptr ? group.publisher->relation : Relation::stranger;
  if (relation == Relation::rival && now - observer_seen_at_ < kObserverAbsence) {
    return Verdict::reject;
  }
  const bool unopposed = leads_vote && current.votes == 0;
  return unopposed || relation == Relation::restarted ? Verdict::accept : Verdict::reject;
}

/// Returns true after a failover, and if the successor of this node's publisher names no leader.
bool LeaderChoice::continues_replica(const Group& group) const {
  return group.publisher != nullptr && !has_publisher_ &&
         (!group.leader.is_known() || group.publisher->relation == Relation::companion);
}

/// Returns true if this node missed a failover, and no master has responded since. Most established
/// replicas then name another leader, but have no publisher.
bool LeaderChoice::is_missed_successor(const Group& group, const Group& current) const {
  return group.established > current.established && group.publisher == nullptr && !has_publisher_ &&
         leader_.is_known() && own_leader().id != leader_.id;
}

/// Returns true if this node's masters have named another leader since the group's publisher did.
bool LeaderChoice::is_contradicted(const Group& group) const {
  return group.publisher != nullptr && group.leader.is_known() && own_leader().is_known() &&
         group.leader.id != own_leader().id && check_.checked_at() >= group.publisher->named_at;
}

LeaderChoice::Change LeaderChoice::publish(const MesosLeader& observed) {
  const MesosLeader leader = sanitized(observed);
  if (leader.id == leader_.id) return Change::none;
  // The previous leader may be outdated, and nodes that know its successor would reject it.
  if (!leader.is_known()) return switch_to(leader, Change::none);
  const bool leaves_publisher = has_publisher_ && leader_.is_known();
  const Change change = switch_to(leader, leaves_publisher ? Change::moved : Change::none);
  confirmed_ = true;
  return change;
}

LeaderChoice::Change LeaderChoice::switch_to(const MesosLeader& leader, Change change) {
  leader_ = leader;
  has_publisher_ = false;
  disputed_since_.reset();
  if (change != Change::none) confirmed_ = false;
  if (change == Change::moved) {
    for (auto& [id, peer] : peers_) peer.relation = Relation::stranger;
  }
  return change;
}

}  // namespace muster::cluster
