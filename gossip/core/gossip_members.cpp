#include <algorithm>
#include <utility>

#include "gossip/core/gossip.hpp"

// What is believed of others, and of oneself.
namespace muster::gossip {
namespace {

constexpr Duration kJudgementGap{20};
constexpr Duration kFlapMemory{60'000};
// Being declared dead within this time after a stall is attributed to the stall.
constexpr Duration kStallMemory{1'000};
constexpr Duration kTellGap{250};
// Where places are short. Old news of them has died down, and the shell has heard that they went.
constexpr Duration kJustGone{10'000};
constexpr Duration kCloneMemory{60'000};
constexpr std::size_t kMaxClones = 1024;  // all of one image
constexpr Duration kYoung{60'000};
// How often a process meets its own id in another's mouth before it yields.
constexpr unsigned kTwin = 2;  // once may be an old record of an earlier life
constexpr unsigned kYoungSmallerYields = 3;
constexpr unsigned kYoungYields = 6;
constexpr unsigned kSmallerYields = 9;

/// Where the daemon has stopped only the host can answer.
void ask(const MemberTable& table, const MemberTable::Entry& entry, std::uint32_t nonce,
         Outbox& out) {
  if (!entry.stopped()) {
    for (const Endpoint& way : table.ways(entry)) out.send(way, Probe{nonce, entry.uid});
    return;
  }
  for (const Endpoint& way : table.agent_ways(entry)) out.host_probes.push_back({entry.uid, way});
}

}  // namespace

void Gossip::learn(const MemberHead& head, const ProfilePtr& profile, const NodeUid& from,
                   TimePoint now, Effects& fx) {
  if (head.uid == options_.self) return about_self(head, profile, now, fx);
  const auto* known = table_.find(head.uid);
  if (known != nullptr && !newer(head, known->head())) return;
  const bool death =
      head.status == MemberStatus::host_down || head.status == MemberStatus::daemon_down;
  const bool alive_here = known != nullptr && known->alive();
  // Of a host whose daemon has stopped nobody refutes that it went, and who was cut off says so.
  const bool stopped_here = known != nullptr && known->stopped() && head.epoch == known->epoch &&
                            head.seq == known->accused_seq() &&
                            head.status == MemberStatus::host_down;
  if ((death && alive_here) || stopped_here) {
    // Another's verdict stands if we have heard a third of the accusers it took; else we ask the
    // accused. At the heal of a partition each side brings old verdicts about all of the other.
    const std::size_t votes = jury_.votes(head.uid, now);
    const bool supported =
        now >= quiet_until_ && votes > 0 && votes * 3 >= jury_.required(head.uid, now);
    if (!supported || (monitor_.is_subject(head.uid) && !monitor_.silent(head.uid))) {
      return inquire(head, now);
    }
  }
  accept(head, profile, from, now, fx);
}

void Gossip::accept(const MemberHead& head, const ProfilePtr& profile, const NodeUid& from,
                    TimePoint now, Effects& fx) {
  const auto* known = table_.find(head.uid);
  std::optional<MemberHead> before;
  if (known != nullptr) {
    before = known->head();
  } else if (profile && head.status == MemberStatus::alive) {
    const auto forgotten = table_.make_room(now - kJustGone);
    if (forgotten) fx.forgotten.push_back(*forgotten);
  }
  if (table_.apply(head, profile, now) != MemberTable::Applied::changed) return;
  jury_.acquit(head.uid);
  inquiries_.erase(head.uid);
  if (!before || before->epoch != head.epoch || before->status != head.status) {
    monitor_.on_changed(head.uid, now);
  }
  const auto* entry = table_.find(head.uid);
  fx.members.push_back({before, {entry->head(), entry->profile}});
  if (profile) {
    news_.add(MemberRecord{head, profile}, from);
  } else {
    // The root hashes are of the living.
    const bool unrepaired =
        before && before->status != MemberStatus::alive && head.status != MemberStatus::alive;
    news_.add(head, from, unrepaired);
  }
  judge_all_ = judge_all_ || jury_.accused() > 0;
}

void Gossip::about_self(const MemberHead& head, const ProfilePtr& profile, TimePoint now,
                        Effects& fx) {
  const MemberHead me = self();
  const bool foreign = profile && profile->instance != link_.session();
  if (foreign && head.status == MemberStatus::alive && head.epoch >= me.epoch &&
      yields_to(profile->instance, profile->endpoints.front(), now)) {
    return;
  }
  // An earlier life with a better clock, or its disk lost; or a clone, which will do the same.
  const bool twin = foreign && head.epoch == me.epoch && head.status == MemberStatus::alive;
  if (twin || head.epoch > me.epoch) {
    return begin_epoch(head.epoch, now, fx);
  }
  if (!newer(head, me)) return;
  // Nobody is refuted so often: forged, to leave no number to answer with.
  if (head.seq >= kLastNumber / 2) return begin_epoch(me.epoch, now, fx);
  refute(head.seq + 1, now, fx);
}

void Gossip::begin_epoch(std::uint32_t above, TimePoint now, Effects& fx) {
  if (above + 1 < kLastNumber) return announce_self(above + 1, 0, MemberStatus::alive, now, fx);
  if (!std::exchange(used_up_, true)) fx.epoch = kLastNumber;
}

/// Met at one of our own addresses, or another process: all that were made of one image know each
/// other so, as each takes what is said of the others for its own.
void Gossip::meet_own_id(const Link::Received& received, const Endpoint& at, TimePoint now,
                         Effects& fx) {
  if (received.session == link_.session() || received.payload.empty()) return;
  const auto message = decode(received.payload);
  if (!message || yields_to(received.session, at, now)) return;
  // So that it has met us as often as we have met it.
  if (std::holds_alternative<Join>(*message)) {
    out_.send(at, Items{{Item{MemberRecord{self(), table_.find(options_.self)->profile}}}});
  }
  finish(now, fx);
}

bool Gossip::yields_to(std::uint64_t instance, const Endpoint& at, TimePoint now) {
  if (clones_.size() >= kMaxClones) {
    std::erase_if(clones_, [&](const auto& c) { return now - c.second.last > kCloneMemory; });
    if (clones_.size() >= kMaxClones && !clones_.contains(instance)) return false;
  }
  Clone& clone = clones_[instance];
  if (now - clone.last > kCloneMemory) clone.met = 0;
  clone.last = now;
  // An old record of ourselves is answered once. If that goes on, both are alive and one has to
  // yield: the newcomer, which nobody relies on yet. Neither knows how old the other is, so they
  // count, both about equally fast; of two equally old ones the smaller instance yields.
  ++clone.met;
  if (clone.met < kTwin) return false;
  ++stats_.duplicate_ids;
  twin_ = at;
  const bool young = now - born_ < kYoung;
  const bool smaller = link_.session() < instance;
  bool yields = false;
  if (clone.met >= kSmallerYields) {
    yields = smaller;
  } else if (clone.met >= kYoungYields) {
    yields = young;
  } else if (clone.met >= kYoungSmallerYields) {
    yields = young && smaller;
  }
  if (!yields) return false;
  yielded_to_ = at;
  left_ = true;
  return true;
}

void Gossip::refute(std::uint32_t seq, TimePoint now, Effects& fx) {
  refute_seq_ = std::max({refute_seq_, seq, self().seq + 1});
  if (refute_at_) return;
  if (now - last_flap_ > kFlapMemory) flaps_ = stall_flaps_ = 0;
  if (now < quiet_until_ + kStallMemory) ++stall_flaps_;
  ++stats_.refutations;
  last_flap_ = now;
  if (++flaps_ == 1) return announce_self(self().epoch, refute_seq_, MemberStatus::alive, now, fx);
  refute_at_ = now + refutation_delay();
}

/// Each return costs the cluster a broadcast, so a node that keeps stalling must run for 2, 4, ...
/// 64 s without a stall first. A partition says nothing about the node's own health, and one that
/// heals unevenly declares the node dead several times, so partitions do not lengthen the delay.
Duration Gossip::refutation_delay() const {
  return Duration{500} * (1U << std::clamp(stall_flaps_, 1U, 7U));
}

void Gossip::announce_self(std::uint32_t epoch, std::uint32_t seq, MemberStatus status,
                           TimePoint now, Effects& fx) {
  if (epoch != self().epoch) fx.epoch = epoch;
  refute_seq_ = 0;
  const auto profile = std::make_shared<const Profile>(options_.profile);
  table_.apply({options_.self, epoch, seq, status}, profile, now);
  news_.add(MemberRecord{self(), profile}, options_.self);
}

void Gossip::inquire(const MemberHead& verdict, TimePoint now) {
  const auto* entry = table_.find(verdict.uid);
  // Of one that has stopped no digest would ask again.
  if (now < quiet_until_ && entry->alive()) return;
  if (inquiries_.contains(verdict.uid)) return;
  if (inquiries_.size() >= kMaxInquiries) return;  // the next digest asks again
  ++stats_.hearsay;
  const auto nonce = static_cast<std::uint32_t>(rng_.next());
  inquiries_.emplace(verdict.uid, Inquiry{verdict, nonce, now + options_.timing.inquiry, false});
  // The probe, and what it is accused of: if it lives, it will refute.
  ask(table_, *entry, nonce, out_);
  if (entry->alive()) out_.send(entry->endpoint(), Items{{Item{verdict}}});
}

void Gossip::settle_inquiries(TimePoint now, Effects& fx) {
  std::vector<MemberHead> condemned;
  for (auto& [uid, inquiry] : inquiries_) {
    if (now < inquiry.until) continue;
    const auto* entry = table_.find(uid);
    if (entry == nullptr || !newer(inquiry.verdict, entry->head())) {
      inquiry.verdict.uid = options_.self;  // outdated
    } else if (!inquiry.probed_twice) {
      inquiry.probed_twice = true;
      inquiry.until = now + options_.timing.inquiry;
      ask(table_, *entry, inquiry.nonce, out_);
      continue;
    } else {
      condemned.push_back(inquiry.verdict);
    }
  }
  std::erase_if(inquiries_, [&](const auto& i) { return now >= i.second.until; });
  for (const MemberHead& verdict : condemned) accept(verdict, nullptr, options_.self, now, fx);
}

void Gossip::on_alert(const Alert& alert, const NodeUid& from, TimePoint now, Effects& fx) {
  if (now < quiet_until_) return;
  const auto* entry = table_.find(alert.subject);
  if (entry == nullptr) return;
  // Spoken of as it was before: the speaker has missed something. Anti-entropy tells it.
  if (!jury_.accept(alert, now)) return;
  ++stats_.alerts_heard;
  news_.add(alert, from);
  monitor_.on_alert(alert, now);
  if (alert.subject == options_.self) {
    // Two are more than bad luck: answer before it is a verdict, which voids all of them.
    if (jury_.votes(options_.self, now) >= 2 && jury_.required(options_.self, now) > 2 &&
        now - last_flap_ > options_.timing.alert_valid) {
      ++stats_.refutations;
      last_flap_ = now;
      jury_.acquit(options_.self);
      announce_self(self().epoch, self().seq + 1, MemberStatus::alive, now, fx);
    }
    return;
  }
  judge(&alert.subject, now, fx);
  if (!judge_all_) {
    judge_all_ = true;  // it may be a monitor of others whose vote no longer counts
    next_judgement_ = now + kJudgementGap;
  }
}

void Gossip::raise_alerts(const std::vector<Alert>& alerts, TimePoint now, Effects& fx) {
  if (now < quiet_until_) return;
  for (const Alert& alert : alerts) {
    ++stats_.alerts_raised;
    if (!jury_.accept(alert, now)) continue;
    news_.add(alert, options_.self);
    judge(&alert.subject, now, fx);
  }
}

void Gossip::judge(const NodeUid* subject, TimePoint now, Effects& fx) {
  if (now < quiet_until_) return;
  std::vector<MemberHead> verdicts;
  if (subject != nullptr) {
    MemberHead verdict;
    if (*subject != options_.self && jury_.convicted(*subject, now, verdict)) {
      verdicts.push_back(verdict);
    }
  } else {
    judge_all_ = false;
    next_judgement_ = now + kJudgementGap;
    verdicts = jury_.verdicts(now);
  }
  for (const MemberHead& verdict : verdicts) {
    // Whom we hear ourselves is not dead, whatever the count.
    if (monitor_.is_subject(verdict.uid) && !monitor_.silent(verdict.uid)) continue;
    ++stats_.verdicts;
    accept(verdict, nullptr, options_.self, now, fx);
  }
}

void Gossip::answer_outsider(const NodeUid& uid, const Endpoint& at, TimePoint now) {
  const auto* entry = table_.find(uid);
  if (entry != nullptr && entry->alive()) return;
  if (entry == nullptr && table_.alive() >= kMaxMembers) return;
  auto& told = told_[uid];
  if (told != TimePoint{} && now - told < kTellGap) return;
  told = now;
  if (entry != nullptr) {
    // It is believed dead and does not know, or its answer got lost: nobody else will tell it.
    out_.send(at, Items{{Item{entry->head()}}});
  } else {
    // It knows us, and what it said of itself got lost: it says that again to who joins.
    out_.send(at, Join{{self(), table_.find(options_.self)->profile}});
  }
}

}  // namespace muster::gossip
