#include "cluster/core/coordinator.hpp"

#include <algorithm>
#include <utility>

namespace muster::cluster {
namespace {

bool affects_roles(const Member& member) {
  const auto role = member.tag(kRoleKey);
  return member.status != MemberStatus::alive || (role && role != to_string(Role::follower));
}

}  // namespace

bool Coordinator::on_tick(TimePoint now) {
  read_inputs();
  if (participant_.try_skip(reaches_master(), io_.silent_peers(), now)) return false;
  elect(now);
  return true;
}

bool Coordinator::on_members_changed(std::span<const Member> changed, TimePoint now) {
  if (std::ranges::none_of(changed, affects_roles)) return false;
  elect(now);
  return true;
}

void Coordinator::on_superseded(TimePoint now) {
  perform(participant_.superseded(*io_.members(), reaches_master(), io_.silent_peers(), now));
}

void Coordinator::on_leader_response(const MesosLeader& leader, TimePoint now) {
  perform(participant_.leader_queried(leader));
  elect(now);
}

bool Coordinator::admit(const Observation& observation, const MesosLeader& leader, TimePoint now) {
  Steps steps;
  const bool is_admitted =
      participant_.admit(observation, leader, now, steps, io_.master_session().hides_tasks);
  perform(std::move(steps));
  return is_admitted;
}

void Coordinator::elect(TimePoint now) {
  read_inputs();
  const auto members = members_;
  perform(participant_.decide(*members, reaches_master(), io_.silent_peers(), now));
  io_.after_election(members);
}

void Coordinator::read_inputs() {
  if (std::exchange(members_, io_.members()) != members_) participant_.note_change();
  participant_.set_seeds(io_.seeds());
}

bool Coordinator::reaches_master() const {
  const CoordinatorIo::MasterSession session = io_.master_session();
  return session.is_live && !session.hides_tasks;
}

/// Peers filter records by the sender's tags. The old replica must therefore be gone before the
/// tags change, and the tags must change before the new replica is published.
void Coordinator::perform(Steps steps) {
  if (steps.stop_publishing) io_.stop_publishing();
  if (steps.leaves_cluster) io_.discard_foreign_shards();
  if (steps.discard_replica) io_.discard_published_shards();
  if (steps.metadata) io_.set_election_tags(std::move(*steps.metadata));
  if (steps.begin_publishing) io_.begin_publishing();
  if (steps.read_replica) {
    std::function<void()> on_start;
    if (steps.discard_replica) on_start = [this] { participant_.begin_new_replica(); };
    io_.read_replica(std::move(on_start));
  }
  if (steps.observe) io_.set_observing(*steps.observe);
  if (steps.observe_anew) io_.request_snapshot();
  if (steps.query_leader) io_.query_leader();
  if (steps.former != nullptr) io_.dispose(std::move(steps.former));
}

}  // namespace muster::cluster
