#include "cluster/core/election.hpp"

#include <algorithm>
#include <tuple>
#include <utility>

#include "base/rng.hpp"
#include "cluster/core/records.hpp"

namespace muster::cluster {
namespace {

/// Rendezvous: each node's own draw; the smallest wins. Drawn from the hash, not the hash itself:
/// ids that differ in one digit are to be far apart.
std::uint64_t draw(const NodeId& id) noexcept {
  return Rng{content_hash(std::as_bytes(std::span{id.str()}))}.next();
}

bool says(const Member& member, std::string_view key, std::string_view value) {
  return member.tag(key) == value;
}

}  // namespace

std::string_view to_string(Role role) noexcept {
  switch (role) {
    case Role::follower:
      return "follower";
    case Role::standby:
      return "standby";
    case Role::publisher:
      return "publisher";
  }
  return "follower";
}

bool is_working_publisher(const Member& member) {
  return member.status == MemberStatus::alive &&
         says(member, kRoleKey, to_string(Role::publisher)) && says(member, kReachKey, "yes");
}

/// The others that take part.
struct Election::Field {
  struct Other {
    const Member* member;
    bool reach;
    bool standby;
  };
  std::vector<Other> others;  // eligible, and no publishers
  std::vector<Other> publishers;
};

Election::Election(NodeId self, bool eligible, bool alone, TimePoint now)
    : self_{std::move(self)},
      eligible_{eligible},
      met_{alone},
      born_{now},
      listen_until_{alone ? now : now + kListen} {}

void Election::superseded() noexcept {
  role_ = Role::follower;
  superseded_ = true;
}

bool Election::may_take_term(TimePoint now) {
  if (std::exchange(met_, true)) return true;
  role_ = Role::follower;
  // Gossip doubles the time between its knocks: the next one is about as far away, at most, as the
  // first one is.
  const auto age = std::chrono::duration_cast<Duration>(now - born_);
  listen_until_ = now + std::min(age, kKnock) + kListen;
  return false;
}

Role Election::decide(std::span<const Member> members, bool reach, TimePoint now) {
  again_.reset();
  is_paused_ = false;
  if (std::exchange(superseded_, false)) {
    // The news of who did it may be behind the news that it was done.
    listen_until_ = std::max(listen_until_, now + kPatience);
  }
  Field field;
  for (const Member& member : members) {
    if (member.status != MemberStatus::alive || member.id == self_) continue;
    met_ = met_ || role_ != Role::publisher;
    if (says(member, kObserverKey, "no")) continue;
    const Field::Other other{&member, !says(member, kReachKey, "no"),
                             says(member, kRoleKey, to_string(Role::standby))};
    const bool publishes = says(member, kRoleKey, to_string(Role::publisher));
    (publishes ? field.publishers : field.others).push_back(other);
  }
  // A stalled publisher briefly reappears next to its successor, which is no further election.
  const bool editor_remains = std::ranges::any_of(
      field.publishers, [this](const Field::Other& other) { return other.member->id == editor_; });
  if (!field.publishers.empty() && !editor_remains && role_ != Role::publisher) {
    editor_ = field.publishers.front().member->id;
    elections_.push_back(now);
  }
  std::erase_if(elections_, [now](TimePoint when) { return now - when >= kPause; });
  if (elections_.size() > kBurst) elections_.erase(elections_.begin(), elections_.end() - kBurst);
  std::erase_if(unreaching_, [&](const auto& known) {
    return std::none_of(field.publishers.begin(), field.publishers.end(),
                        [&](const auto& p) { return p.member->id == known.first && !p.reach; });
  });
  role_ = eligible_ ? want(field, reach, now) : Role::follower;
  return role_;
}

Role Election::want(const Field& field, bool reach, TimePoint now) {
  if (role_ == Role::publisher) {
    // Without a stream it has perhaps not published yet, and then no higher term ends that.
    const bool replaced = !reach && std::any_of(field.publishers.begin(), field.publishers.end(),
                                                [](const auto& p) { return p.reach; });
    return replaced ? Role::follower : role_;
  }
  if (now < listen_until_) {
    at(listen_until_);
    return Role::follower;
  }
  // Who would go first: whoever stands by already, can reach a master, and has the smaller draw.
  const auto order = [](bool standby, bool reaches, const NodeId& id) {
    return std::tuple{!reaches, !standby, draw(id), id};
  };
  const bool willing = role_ == Role::standby ? reach : !in_vain(now);
  const auto me = order(role_ == Role::standby, willing, self_);
  const bool first = std::none_of(field.others.begin(), field.others.end(), [&](const auto& o) {
    return order(o.standby, o.reach, o.member->id) < me;
  });
  const auto win = [&] {
    elections_.push_back(now);
    editor_ = self_;
    return Role::publisher;
  };
  if (field.publishers.empty()) {
    if (first && may_elect(now)) return win();
    return first ? Role::standby : role_;
  }
  const bool healthy = std::any_of(field.publishers.begin(), field.publishers.end(),
                                   [](const auto& p) { return p.reach; });
  // A try while no master answered anybody says nothing of this node.
  if (healthy && !healthy_) in_vain_until_ = {};
  healthy_ = healthy;
  if (!healthy) {
    TimePoint since = now;
    for (const auto& p : field.publishers) {
      since = std::min(since, unreaching_.try_emplace(p.member->id, now).first->second);
    }
    if (role_ == Role::standby && reach && first) {
      if (now - since >= kPatience && may_elect(now)) return win();
      if (now - since < kPatience) at(since + kPatience);
    }
  }
  if (makes_room(field, reach, now)) return Role::follower;
  // One stands by: of several the one with the smallest draw, and where nobody does, of all who
  // have not just looked in vain.
  const bool somebody = std::any_of(field.others.begin(), field.others.end(),
                                    [](const auto& o) { return o.standby; });
  const bool contest = role_ == Role::standby || !somebody;
  const auto turn = [](bool in_vain, const NodeId& id) {
    return std::tuple{in_vain, draw(id), id};
  };
  const auto mine = turn(role_ != Role::standby && in_vain(now), self_);
  const bool smallest = std::none_of(field.others.begin(), field.others.end(), [&](const auto& o) {
    const bool rival = o.standby || role_ != Role::standby;
    return rival && turn(!o.standby && !o.reach, o.member->id) < mine;
  });
  return contest && smallest ? Role::standby : Role::follower;
}

/// So that whoever can reach a master is found, one node after the other. While no master answers
/// anybody the seat goes round, which costs each of them a try now and then.
bool Election::makes_room(const Field& field, bool reach, TimePoint now) {
  if (role_ != Role::standby || reach) {
    looking_since_.reset();
    return false;
  }
  if (!looking_since_) looking_since_ = now;
  if (now - *looking_since_ < kTry) {
    at(*looking_since_ + kTry);
    return false;
  }
  const bool fresh = std::any_of(field.others.begin(), field.others.end(),
                                 [](const auto& o) { return !o.standby && o.reach; });
  if (!fresh) return false;
  looking_since_.reset();
  // Until everybody else has had a turn, and no clock can make it begin anew before.
  in_vain_until_ = now + 2 * kTry * static_cast<int>(field.others.size() + 1);
  return true;
}

bool Election::may_elect(TimePoint now) {
  if (elections_.size() < kBurst) return true;
  at(elections_.front() + kPause);
  is_paused_ = now < elections_.front() + kPause;
  return !is_paused_;
}

void Election::at(TimePoint when) {
  if (!again_ || when < *again_) again_ = when;
}

}  // namespace muster::cluster
