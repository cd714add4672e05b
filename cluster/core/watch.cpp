#include "cluster/core/watch.hpp"

namespace muster::cluster {

void Watch::update_reachability(const Inputs& inputs, TimePoint now) {
  if (inputs.reachable) {
    unanswered_since_.reset();
    unreachable_since_.reset();
  } else if (elected_) {
    if (!unanswered_since_) unanswered_since_ = now;
    if (now - *unanswered_since_ >= kPatience && !unreachable_since_) unreachable_since_ = now;
  } else {
    unanswered_since_.reset();
    if (unreachable_since_ && now - *unreachable_since_ >= kTryAgain) unreachable_since_.reset();
  }
}

void Watch::set_members(std::span<const Member> members) {
  configured_ = {};
  for (const Member& member : members) {
    if (member.id == self_ || member.status != MemberStatus::alive) continue;
    const auto reachable = member.tag(kMarathonKey);
    if (reachable) configured_[*reachable == "yes" ? 0 : 1].insert(member.id);
  }
}

bool Watch::decide(const Inputs& inputs, TimePoint now) {
  update_reachability(inputs, now);
  for (std::set<NodeId>& nodes : configured_) nodes.erase(self_);
  configured_[unreachable_since_ ? 1 : 0].insert(self_);
  const std::set<NodeId>& candidates = configured_[0].empty() ? configured_[1] : configured_[0];
  const NodeId& best = candidates.contains(inputs.publisher) ? inputs.publisher
                       : candidates.contains(inputs.watcher) ? inputs.watcher
                                                             : *candidates.begin();
  elected_ = best == self_ && now >= listen_until_;
  return elected_;
}

}  // namespace muster::cluster
