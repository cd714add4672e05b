#include "cluster/core/participant.hpp"

#include <algorithm>
#include <utility>

#include "base/external_vip.hpp"

namespace muster::cluster {

Participant::Participant(Cluster& cluster, NodeId self, std::string observer, bool alone,
                         std::map<std::string, std::string> metadata, TimePoint now,
                         IdentityOptions identity)
    : cluster_{cluster},
      identity_{self, std::move(identity), now},
      standing_{self, now},
      election_{std::move(self), observer != "no", alone, now},
      said_{std::move(metadata)} {
  said_[std::string{kObserverKey}] = std::move(observer);
  identity_.restore(view_fingerprint());
  said_[std::string{kProvenanceKey}] = provenance_text();
}

MesosFingerprint Participant::view_fingerprint() const {
  std::vector<AgentId> agents;
  for (const auto& [id, agent] : cluster_.view().agents()) {
    if (id.str() != kExternalFramework) agents.push_back(id);
  }
  return MesosFingerprint::of(agents);
}

bool Participant::has_current_view(TimePoint now) const {
  if (cluster_.leading()) return cluster_.is_verified() && !cluster_.busy();
  const Table& view = cluster_.view();
  return view.complete_record() && view.agents().size() >= view.complete_record()->agents &&
         view.all_confirmed() && cluster_.status(now).complete;
}

std::string Participant::provenance_text() const {
  Provenance provenance = identity_.provenance();
  provenance.provisional = standing_.is_provisional();
  return to_string(provenance);
}

bool Participant::ignores(const Member& publisher) const {
  return !standing_.is_provisional() && Standing::is_provisional(publisher);
}

Steps Participant::decide(std::span<const Member> members, bool reach, TimePoint now) {
  Steps steps;
  const bool has_replica = cluster_.view().complete_record().has_value();
  if (now >= next_view_check_ && has_current_view(now)) {
    next_view_check_ = now + kViewInterval;
    identity_.follow_view(view_fingerprint(), cluster_.leading());
  }
  identity_.update(members, rejected_, now);
  steps.query_agents = identity_.take_query(now);
  reach_ = reach && !identity_.distrusts_master();
  const Standing::Self self{cluster_.leading(), reach_, cluster_.is_verified(), has_replica};
  steps.yield_to = standing_.update(members, self, now);
  if (steps.yield_to) yield(now, steps);
  take_role(elect(members, now), now, steps);
  announce(now, steps);
  return steps;
}

/// Holds the election as if the publishers that this node ignores took no part.
Role Participant::elect(std::span<const Member> members, TimePoint now) {
  const auto is_ignored = [this](const Member& member) {
    return member.tag(kRoleKey) == to_string(Role::publisher) && ignores(member);
  };
  if (std::ranges::none_of(members, is_ignored)) return election_.decide(members, reach_, now);
  std::vector<Member> others{members.begin(), members.end()};
  std::erase_if(others, is_ignored);
  return election_.decide(others, reach_, now);
}

void Participant::yield(TimePoint now, Steps& steps) {
  election_.superseded();  // no election until the cluster's state has arrived
  if (!cluster_.leading()) cluster_.unconfirm();
  take_role(Role::follower, now, steps);
  steps.read_replica = true;
}

Steps Participant::agents_listed(const std::optional<MesosFingerprint>& listed, TimePoint now) {
  Steps steps;
  identity_.query_done(listed, now);
  steps.observe_anew = needs_snapshot_ && !identity_.distrusts_master();
  announce(now, steps);
  return steps;
}

Steps Participant::superseded(std::span<const Member> members, bool reach, TimePoint now) {
  if (role_ != Role::publisher) return {};
  election_.superseded();
  return decide(members, reach, now);
}

void Participant::take_role(Role role, TimePoint now, Steps& steps) {
  if (role == role_) return;
  role_ = role;
  role_since_ = now;
  steps.observe = role != Role::follower;
  // A stream that ran for a standby has told its snapshot to nobody.
  steps.observe_anew = role == Role::publisher;
  if (role == Role::publisher || !cluster_.leading()) return;
  steps.stop_publishing = true;
  steps.former = cluster_.follow();
  steps.read_replica = true;
}

void Participant::announce(TimePoint now, Steps& steps) {
  steps.restart_in = identity_.next_cluster();
  auto say = said_;
  say[std::string{kProvenanceKey}] = provenance_text();
  say[std::string{kRoleKey}] = to_string(role_);
  const bool lacking = role_ != Role::follower && !reach_ && now - role_since_ > kStreamGrace;
  const bool in_vain = role_ == Role::follower && election_.in_vain(now);
  // Elections give a new publisher time to connect, but its followers must not trust its state yet.
  const bool connecting = role_ == Role::publisher && !reach_;
  say[std::string{kReachKey}] = lacking || in_vain ? "no" : connecting ? "pending" : "yes";
  if (say == said_) return;
  said_ = say;
  steps.metadata = std::move(say);
}

bool Participant::admit(const Observation& observation, TimePoint now, Steps& steps) {
  if (role_ == Role::follower) return false;
  if (observation.snapshot) {
    needs_snapshot_ =
        !identity_.confirm(MesosFingerprint::of(observation.agents), observation.recovering, now);
    reach_ = !needs_snapshot_;
    announce(now, steps);
  }
  if (role_ != Role::publisher || needs_snapshot_) return false;
  if (cluster_.leading()) return true;
  if (!observation.snapshot) return false;
  // All others would take over what this node has on disk.
  const Table& view = cluster_.view();
  const bool knows = !view.agents().empty() || !view.vip_records().empty();
  if (knows && !election_.may_take_term(now)) {
    take_role(election_.role(), now, steps);
    return false;
  }
  standing_.begin_term(view.complete_record().has_value(), observation.recovering);
  announce(now, steps);
  steps.begin_publishing = true;
  cluster_.lead(standing_.has_gap(now) || standing_.is_provisional());
  return true;
}

}  // namespace muster::cluster
