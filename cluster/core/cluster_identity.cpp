#include "cluster/core/cluster_identity.hpp"

#include <algorithm>
#include <string_view>
#include <tuple>
#include <utility>

#include "cluster/core/election.hpp"

namespace muster::cluster {
namespace {

using ClusterKind = MesosFingerprint::Kind;

/// Real clusters have a few groups. The limit bounds the work for forged tags.
constexpr std::size_t kMaxGroups = 64;

/// How long a node with new masters waits for the known agents to reregister there. This is Mesos's
/// default `agent_reregister_timeout`.
constexpr Duration kReregisterTimeout = std::chrono::minutes{10};

/// How long after its identification a node looks for members that it has accepted too early.
constexpr Duration kRecheckTime{10'000};

/// Returns true if both are identified, and not as the same cluster.
bool are_different(const MesosFingerprint& a, const MesosFingerprint& b) {
  if (a.kind == ClusterKind::unknown || b.kind == ClusterKind::unknown) return false;
  return a.kind != b.kind || a.contradicts(b);
}

}  // namespace

ClusterIdentity::ClusterIdentity(NodeId self, IdentityOptions options, TimePoint now)
    : self_{std::move(self)}, seeds_{std::move(options.seeds)}, rng_{options.seed}, started_{now} {
  own_.set_masters(std::move(options.masters));
  if (!options.handed_over) return;
  own_.cluster = std::move(*options.handed_over);
  verified_ = own_.cluster.kind != ClusterKind::unknown;
}

void ClusterIdentity::restore(const MesosFingerprint& saved) {
  if (saved.is_known() && !verified_) own_.cluster = saved;
}

// ---- Peers ----

std::vector<ClusterIdentity::Group> ClusterIdentity::group(std::span<const Member> members) const {
  std::vector<Group> groups;
  std::vector<std::string_view> texts;  // most members advertise the same text
  for (const Member& member : members) {
    const auto text = member.tag(kProvenanceKey);
    if (member.id == self_ || member.status != MemberStatus::alive || !text) continue;
    const auto index = static_cast<std::size_t>(std::ranges::find(texts, *text) - texts.begin());
    if (index == groups.size()) {
      auto provenance = parse_provenance(*text);
      if (!provenance || groups.size() == kMaxGroups) continue;
      texts.push_back(*text);
      groups.push_back({std::move(*provenance), member.address()});
    }
    Group& group = groups[index];
    group.has_seed |=
        std::ranges::find_first_of(member.endpoints, seeds_) != member.endpoints.end();
  }
  return groups;
}

void ClusterIdentity::update(std::span<const Member> members, std::span<const Member> rejected,
                             TimePoint now) {
  std::vector<Group> now_rejected = group(rejected);
  const bool has_new_cluster = std::ranges::any_of(now_rejected, [this](const Group& group) {
    return std::ranges::none_of(rejected_, [&group](const Group& known) {
      return !are_different(known.provenance.cluster, group.provenance.cluster);
    });
  });
  if (has_new_cluster) {
    query_gap_ = Duration{0};
    query_at_.reset();
  }
  rejected_ = std::move(now_rejected);
  peers_ = group(members);
  members_ = members.size();
  has_older_peers_ = std::ranges::any_of(members, [](const Member& member) {
    return member.status == MemberStatus::alive && member.tag(kRoleKey) &&
           !member.tag(kProvenanceKey);
  });
  had_peers_ = had_peers_ || !peers_.empty() || has_older_peers_;
  recheck_members(members, now);
  adopt_from_peers(now);
  schedule_query(now);
  collect_conflicts();
}

void ClusterIdentity::adopt_from_peers(TimePoint now) {
  if (own_.cluster.is_known()) {
    // All agents may have been replaced while this node was down, and it has no master to ask.
    const bool stranded = !has_masters() && !had_peers_ && now - started_ >= kSwitchDelay;
    const auto is_trusted = [this](const Group& group) { return group.has_seed || seeds_.empty(); };
    // The node cannot query its masters, and they are those of the rejected nodes.
    const auto shares_masters = [this](const Group& group) {
      return group.provenance.masters == own_.masters;
    };
    const bool moved = !verified_ && query_failed_ && !peers_.empty() &&
                       std::ranges::none_of(peers_, shares_masters) &&
                       std::ranges::any_of(rejected_, shares_masters);
    if (moved || (stranded && std::ranges::any_of(rejected_, is_trusted))) {
      next_ = MesosFingerprint{};
    }
    return;
  }
  const auto rank = [this](const Group& group) {
    const bool same_masters = own_.has_same_masters(group.provenance);
    const ClusterKind kind = group.provenance.cluster.kind;
    const bool is_news = kind != ClusterKind::unknown && kind != own_.cluster.kind;
    return std::tuple{is_news && (same_masters || group.has_seed), same_masters, group.has_seed};
  };
  const auto best = std::ranges::max_element(peers_, {}, rank);
  if (best == peers_.end() || !std::get<0>(rank(*best))) return;
  const MesosFingerprint& cluster = best->provenance.cluster;
  const auto disagrees = [&cluster](const Group& group) {
    return are_different(group.provenance.cluster, cluster);
  };
  const bool tied = std::ranges::any_of(
      peers_, [&](const Group& group) { return rank(group) == rank(*best) && disagrees(group); });
  const bool without_master =
      !has_masters() || query_failed_ || (querying_ && now - query_started_ >= kMasterPatience);
  const bool saves_query = cluster.large && best->provenance.masters == own_.masters &&
                           own_.cluster.kind == ClusterKind::unknown &&
                           std::ranges::none_of(peers_, disagrees);
  if (!tied && (without_master || saves_query)) {
    verified_ = false;
    adopt(cluster);
  }
}

/// Identifies this node, or restarts it if members of another cluster have already joined.
void ClusterIdentity::adopt(const MesosFingerprint& cluster) {
  const bool gains_first_agent = own_.cluster.kind == ClusterKind::empty && cluster.is_known();
  const bool has_foreign_members = std::ranges::any_of(peers_, [&](const Group& group) {
    const MesosFingerprint& other = group.provenance.cluster;
    if (gains_first_agent) return other.contradicts(cluster);
    const bool both_empty = other.kind == ClusterKind::empty && cluster.kind == other.kind;
    return both_empty ? !own_.has_same_masters(group.provenance) : are_different(other, cluster);
  });
  if (has_foreign_members) {
    next_ = cluster;
  } else {
    own_.cluster = cluster;
    needs_recheck_ = true;
    recheck_until_.reset();
  }
}

/// Gossip runs on another thread, and accepts any member until the new identity reaches it. adopt()
/// cannot see these members. They may be down already, because they reject this node.
void ClusterIdentity::recheck_members(std::span<const Member> members, TimePoint now) {
  if (!needs_recheck_ || next_) return;
  if (!recheck_until_) recheck_until_ = now + kRecheckTime;
  needs_recheck_ = now < *recheck_until_;
  const std::string own = to_string(own_);
  const bool has_foreign_member = std::ranges::any_of(members, [&](const Member& member) {
    const auto text = member.tag(kProvenanceKey);
    return member.id != self_ && text && peer_access(own, *text, true) == PeerAccess::none;
  });
  if (has_foreign_member) next_ = own_.cluster;
}

void ClusterIdentity::collect_conflicts() {
  conflicts_.clear();
  for (const Group& group : rejected_) conflicts_.push_back({group.address, group.provenance});
  if (own_.cluster.kind != ClusterKind::unknown || !(query_failed_ || !has_masters())) return;
  // This node cannot tell whether these peers belong to its cluster, so it ignores their records.
  for (const Group& group : peers_) {
    if (group.provenance.cluster.kind == ClusterKind::unknown) continue;
    conflicts_.push_back({group.address, group.provenance});
  }
}

// ---- The view and the master ----

void ClusterIdentity::follow_view(const MesosFingerprint& view, bool is_publisher) {
  if (own_.cluster.is_known()) {
    // A view without any known agent is right only if it comes from the masters of this node.
    const bool has_own_source = verified_ && !has_older_peers_;
    if (has_own_source || view.overlaps(own_.cluster) || view.kind == ClusterKind::empty) {
      own_.cluster = view;
    }
  } else if (view.is_known() && (is_publisher || (has_older_peers_ && peers_.empty()))) {
    adopt(view);
  }
}

bool ClusterIdentity::confirm(const MesosFingerprint& listed, bool partial, TimePoint now) {
  if (next_) return false;
  // The agents that a recovering master still waits for may be the only ones that this node knows.
  if (partial && (!listed.is_known() || listed.contradicts(own_.cluster))) return !mismatch_;
  if (!listed.is_known()) return confirm_empty(now);
  if (listed.contradicts(own_.cluster)) return handle_mismatch(listed, now);
  if (!own_.cluster.is_known()) {
    adopt(listed);
  } else if (!partial) {
    own_.cluster = listed;
  }
  mismatch_.reset();
  verified_ = true;
  return !next_;
}

bool ClusterIdentity::confirm_empty(TimePoint now) {
  const MesosFingerprint empty{.kind = ClusterKind::empty};
  if (own_.cluster.kind == ClusterKind::unknown) adopt(empty);
  const bool is_foreign = std::ranges::any_of(peers_, [this](const Group& group) {
    if (!group.provenance.cluster.is_known()) return false;
    // For a node that has known agents, an empty master is more likely one without its registry.
    return !own_.cluster.is_known() || (!verified_ && !own_.has_same_masters(group.provenance));
  });
  if (is_foreign && !next_) return handle_mismatch(empty, now);
  mismatch_.reset();
  verified_ = verified_ || !own_.cluster.is_known();
  return !next_;
}

// Either this node has moved to another cluster, or its master has lost the registry and the known
// agents have yet to reregister. Discarding the state in the second case would remove working
// backends, so that needs evidence from other nodes.
bool ClusterIdentity::handle_mismatch(const MesosFingerprint& listed, TimePoint now) {
  const bool has_known_peers = std::ranges::any_of(peers_, [this](const Group& group) {
    return group.provenance.cluster.overlaps(own_.cluster);
  });
  const bool sees_listed_cluster = std::ranges::any_of(rejected_, [&](const Group& group) {
    const Provenance& other = group.provenance;
    return listed.is_known() ? other.cluster.overlaps(listed)
                             : other.cluster == listed && own_.has_same_masters(other);
  });
  if (!mismatch_) mismatch_ = now;
  if ((sees_listed_cluster && !(verified_ && has_known_peers)) ||
      now - *mismatch_ >= (own_.cluster.is_known() ? kReregisterTimeout : kSwitchDelay)) {
    next_ = listed;
    return false;
  }
  return trust_master_again(now);
}

// The state is then applied under hold-down, and the fingerprint follows the view.
bool ClusterIdentity::trust_master_again(TimePoint now) {
  const bool peers_have_other_masters = std::ranges::any_of(
      peers_, [this](const Group& group) { return !own_.has_same_masters(group.provenance); });
  const bool has_waited = !peers_have_other_masters && now - *mismatch_ >= kSwitchDelay;
  if (!own_.cluster.is_known() || !(verified_ || has_waited)) return false;
  mismatch_.reset();
  verified_ = true;
  return true;
}

// ---- Queries ----

bool ClusterIdentity::has_doubt() const {
  if (mismatch_ || !rejected_.empty() || own_.cluster.kind == ClusterKind::empty) return true;
  if (verified_) return false;
  if (has_older_peers_ && !own_.cluster.large) return true;
  return std::ranges::any_of(peers_, [this](const Group& group) {
    const Provenance& peer = group.provenance;
    const bool identified = peer.cluster.kind != ClusterKind::unknown;
    return !own_.has_same_masters(peer) || (identified && !own_.cluster.large);
  });
}

void ClusterIdentity::schedule_query(TimePoint now) {
  if (querying_) return;
  if (!has_masters() || next_ || !has_doubt()) {
    query_at_.reset();
    return;
  }
  Duration delay = query_gap_;
  if (own_.cluster.kind == ClusterKind::empty) {
    const bool peers_have_agents = std::ranges::any_of(
        peers_, [](const Group& group) { return group.provenance.cluster.is_known(); });
    delay = std::min(delay, peers_have_agents ? kFirstQueryGap : kEmptyQueryGap);
  }
  if (mismatch_) delay = kFirstQueryGap;
  if (query_at_ && (own_.cluster.large || *query_at_ <= now + delay)) return;
  if (own_.cluster.large) {
    delay +=
        Duration{rng_.below(members_ * static_cast<std::size_t>(kJitterPerMember.count()) + 1)};
  }
  query_at_ = now + delay;
}

bool ClusterIdentity::take_query(TimePoint now) {
  if (!query_at_ || now < *query_at_) return false;
  query_at_.reset();
  query_started_ = now;
  querying_ = true;
  return true;
}

void ClusterIdentity::query_done(const std::optional<MesosFingerprint>& listed, TimePoint now) {
  querying_ = false;
  query_failed_ = !listed;
  query_gap_ = std::clamp(2 * query_gap_, kFirstQueryGap, kMaxQueryGap);
  // A node without an identity has no state, so it retries often.
  if (own_.cluster.kind == ClusterKind::unknown) query_gap_ = std::min(query_gap_, kEmptyQueryGap);
  if (listed) {
    confirm(*listed, false, now);
  } else if (mismatch_) {
    trust_master_again(now);
  }
}

}  // namespace muster::cluster
