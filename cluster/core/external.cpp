#include "cluster/core/external.hpp"

#include <algorithm>
#include <iterator>
#include <string_view>
#include <tuple>

#include "base/task_origin.hpp"
#include "cluster/core/find_member.hpp"

namespace muster::cluster {
namespace {

const StaticBackends kNoBackends;

const StaticBackends& backends_in(const std::map<VipLabel, StaticBackends>& vips,
                                  const VipLabel& vip) {
  const auto found = vips.find(vip);
  return found == vips.end() ? kNoBackends : found->second;
}

/// Appends the tasks to add and to remove. Returns true if there are any.
bool append_changes(const VipLabel& vip, const StaticBackends& before, const StaticBackends& after,
                    Observation& out) {
  if (before == after) return false;
  for (const auto& [endpoint, backend] : after) {
    const auto known = before.find(endpoint);
    if (known != before.end() && known->second == backend) continue;
    out.tasks.push_back(static_task({vip, endpoint}, backend));
  }
  for (const auto& [endpoint, backend] : before) {
    if (after.contains(endpoint)) continue;
    out.tasks_gone.push_back({static_task_key({vip, endpoint}), GoneReason::terminal});
  }
  return true;
}

std::optional<StaticBackendKey> backend_key_of(const RecordWrite& write) {
  const auto task = parse_task_key(write.key);
  return task ? parse_static_task_key(*task) : std::nullopt;
}

}  // namespace

bool has_external(const Table& view) {
  return view.agents().contains(static_agent().id);
}

External::External(const std::vector<ExternalVip>& declared, TimePoint now, Duration settle)
    : nodes_{{std::string{}, Declarer{}}}, started_{now}, settled_at_{now + settle} {
  declare(declared);
}

// ---- this node's declarations ----------------------------------------------------------------

void External::set_self(const NodeId& self, bool may_write) {
  if (self.str() == self_) return;
  Declarer own = std::move(nodes_.extract(self_).mapped());
  self_ = self.str();
  may_write_ = may_write;
  if (may_write) {
    // The shard is needed even without declarations, to withdraw those of an earlier run.
    own_out_.take.push_back(own_shard());
    for (const auto& [vip, backends] : own.vips) write_changes(vip, {}, backends);
  } else {
    own.vips.clear();
  }
  nodes_.insert_or_assign(self_, std::move(own));
}

void External::declare(const std::vector<ExternalVip>& declared) {
  if (!may_write_) return;
  std::map<VipLabel, StaticBackends> next;
  for (const ExternalVip& entry : declared) {
    VipLabel vip = entry.vip;
    vip.policy = {};
    StaticBackends backends = static_backends(entry);
    if (!backends.empty()) next.emplace(std::move(vip), std::move(backends));
  }
  auto& own = nodes_.at(self_).vips;
  for (const auto& [vip, backends] : next) write_changes(vip, backends_in(own, vip), backends);
  for (const auto& [vip, backends] : own) {
    if (next.contains(vip)) continue;
    write_changes(vip, backends, {});
    note_withdrawal(vip);
  }
  own = std::move(next);
}

void External::write_changes(const VipLabel& vip, const StaticBackends& before,
                             const StaticBackends& after) {
  Observation changes;
  if (!append_changes(vip, before, after, changes)) return;
  changed_.insert(vip);
  if (self_.empty()) return;
  const ShardId shard = own_shard();
  for (const Task& task : changes.tasks) {
    auto value = encode(task);
    if (value) own_out_.writes.push_back({shard, record_key(key_of(task)), std::move(*value)});
  }
  for (const TaskGone& gone : changes.tasks_gone) {
    own_out_.writes.push_back({shard, record_key(gone.key), std::nullopt});
  }
}

void External::report_addresses(std::set<IpAddress> addresses) {
  if (self_.empty() || !may_write_) return;
  auto writes = node_addresses_.set_own(own_shard(), std::move(addresses));
  std::ranges::move(writes, std::back_inserter(own_out_.writes));
}

/// Deletes a record that an earlier run of this node wrote and that no longer applies.
void External::withdraw_if_stale(const RecordWrite& write) {
  if (!write.value || !may_write_ || node_addresses_.is_own(write.key)) return;
  if (const auto key = backend_key_of(write)) {
    if (backends_in(nodes_.at(self_).vips, key->vip).contains(key->endpoint)) return;
    note_withdrawal(key->vip);
  }
  own_out_.writes.push_back({write.shard, write.key, std::nullopt});
}

void External::note_withdrawal(const VipLabel& vip) {
  changed_.insert(vip);
  if (!settled_) withdrawn_.insert(vip);
}

// ---- other nodes -----------------------------------------------------------------------------

void External::receive(std::span<const RecordWrite> writes) {
  for (const RecordWrite& write : writes) {
    if (write.shard.kind != ShardKind::external) continue;
    if (write.shard.agent.str() == self_) {
      withdraw_if_stale(write);
    } else if (write.key.kind == RecordKind::node_address) {
      node_addresses_.receive(write);
    } else {
      receive_backend(write);
    }
  }
}

void External::receive_backend(const RecordWrite& write) {
  const auto key = backend_key_of(write);
  if (!key) return;
  std::optional<StaticBackend> backend;
  if (write.value) {
    const auto task = decode_task(shard_of(static_agent()), write.key, *write.value);
    if (task) backend = parse_static_task(*key, *task);
  }
  const std::string& id = write.shard.agent.str();
  if (!nodes_.contains(id)) {
    if (!backend) return;
    if (nodes_.size() - (nodes_.at(self_).vips.empty() ? 1 : 0) >= kMaxNodes) {
      if (ignored_.size() < kMaxNodes) ignored_.insert(id);
      return;
    }
    nodes_[id].presence = has_members_ ? Presence::unknown : Presence::alive;
  }
  auto& vips = nodes_.at(id).vips;
  changed_.insert(key->vip);
  if (backend) {
    vips[key->vip].insert_or_assign(key->endpoint, std::move(*backend));
  } else if (const auto known = vips.find(key->vip); known != vips.end()) {
    known->second.erase(key->endpoint);
    if (!known->second.empty()) return;
    vips.erase(known);
    note_withdrawal(key->vip);
  }
}

External::Presence External::presence_of(Declarer& node, const Member* member,
                                         TimePoint now) const {
  if (member == nullptr) {
    const bool was_member = has_members_ && node.presence != Presence::unknown;
    return was_member || now - started_ >= kKeepUnknown ? Presence::forgotten : Presence::unknown;
  }
  if (member->status == MemberStatus::alive) {
    node.stopped_at.reset();
    return Presence::alive;
  }
  if (!node.stopped_at) node.stopped_at = now;
  const bool may_restart = node.presence == Presence::alive &&
                           member->status != MemberStatus::host_down &&
                           now - *node.stopped_at < kRestartGrace;
  return may_restart ? Presence::alive : Presence::down;
}

void External::set_members(std::span<const Member> members, TimePoint now) {
  std::erase_if(
      nodes_, [this](const auto& node) { return node.first != self_ && node.second.vips.empty(); });
  std::erase_if(ignored_, [&](const std::string& id) { return !find_member(members, id); });
  for (auto& [id, node] : nodes_) {
    if (id == self_) continue;
    const Presence next = presence_of(node, find_member(members, id), now);
    if (std::exchange(node.presence, next) == next) continue;
    for (const auto& [vip, backends] : node.vips) changed_.insert(vip);
  }
  has_members_ = true;
}

// ---- selection -------------------------------------------------------------------------------

void External::note(const ClusterDelta& delta) {
  for (const Change<Task>& change : delta.tasks) {
    const Task& task = change.after ? *change.after : *change.before;
    if (is_from_mesos(task)) continue;
    if (const auto key = parse_static_task_key(key_of(task))) changed_.insert(key->vip);
  }
}

/// Returns the node whose declaration of `vip` applies, or null if there is none.
const External::Declarers::value_type* External::select(const VipLabel& vip,
                                                        const StaticBackends& served) const {
  const Declarers::value_type* best = nullptr;
  std::tuple<Presence, bool, bool> best_rank;
  for (const auto& node : nodes_) {
    const StaticBackends& declared = backends_in(node.second.vips, vip);
    const Presence presence = node.second.presence;
    if (declared.empty() || presence == Presence::forgotten) continue;
    const bool differs = declared != served;
    // An unknown node may have been gone for months, so it can keep a VIP but not create one.
    if (presence == Presence::unknown && differs) continue;
    const std::tuple rank{presence, differs, differs && !is_same_declaration(declared, served)};
    if (best != nullptr && rank >= best_rank) continue;
    best = &node;
    best_rank = rank;
  }
  return best;
}

void External::update_dispute(const VipLabel& vip, const StaticBackends& served) {
  disputes_.erase(vip);
  const auto* const selected = select(vip, served);
  if (selected == nullptr) return;
  Dispute dispute{static_vip_text(vip), {}, selected->first};
  bool disputed = false;
  for (const auto& [id, node] : nodes_) {
    const StaticBackends& declared = backends_in(node.vips, vip);
    if (declared.empty() || node.presence == Presence::forgotten) continue;
    const bool was_in_use = declared == served || declared == backends_in(*restored_, vip);
    if (node.presence == Presence::unknown && !was_in_use) continue;
    dispute.nodes.push_back(id);
    disputed = disputed || !is_same_declaration(declared, selected->second.vips.at(vip));
  }
  if (disputed) disputes_.emplace(vip, std::move(dispute));
}

void External::update(const Table& view, TimePoint now) {
  if (!restored_) {
    restored_.emplace();
    for (const VipLabel& vip : served_static_vips(view)) {
      restored_->emplace(vip, served_backends(view, vip));
      changed_.insert(vip);
    }
  }
  if (!settled_ && now >= settled_at_) {
    settled_ = true;
    withdrawn_.clear();
    pending_.merge(served_static_vips(view));
  }
  for (const VipLabel& vip : std::exchange(changed_, {})) {
    const StaticBackends served = served_backends(view, vip);
    update_dispute(vip, served);
    if (served.empty() && select(vip, served) == nullptr) {
      pending_.erase(vip);
    } else {
      pending_.insert(vip);
    }
  }
}

Observation External::difference(const Table& view, TimePoint now) {
  update(view, now);
  Observation out;
  // A VIP stays pending until the view matches, because the caller may drop an observation.
  std::erase_if(pending_, [&](const VipLabel& vip) {
    const StaticBackends served = served_backends(view, vip);
    const auto* const selected = select(vip, served);
    if (selected == nullptr && !settled_ && !withdrawn_.contains(vip)) return true;
    const StaticBackends& wanted =
        selected == nullptr ? kNoBackends : selected->second.vips.at(vip);
    return !append_changes(vip, served, wanted, out);
  });
  const bool has_agent = has_external(view);
  const bool has_framework = view.frameworks().contains(static_framework().id);
  if (out.tasks.empty() && !has_static_backends(view)) {
    if (has_agent) out.agents_gone = {static_agent().id};
    if (has_framework) out.frameworks_gone = {static_framework().id};
  } else if (!out.tasks.empty() || !has_agent || !has_framework) {
    out.agents = {static_agent()};
    out.frameworks = {static_framework()};
  }
  return out;
}

void External::add_to(Observation& snapshot, const Table& view, TimePoint now) {
  Observation due = difference(view, now);
  std::ranges::move(due.agents, std::back_inserter(snapshot.agents));
  std::ranges::move(due.frameworks, std::back_inserter(snapshot.frameworks));
  std::ranges::move(due.tasks, std::back_inserter(snapshot.tasks));
  std::ranges::move(due.tasks_gone, std::back_inserter(snapshot.tasks_gone));
}

}  // namespace muster::cluster
