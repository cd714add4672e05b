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
/// The label that has Declaration::hash in a node's records. The published tasks do not have it.
const std::string kHashLabel = "VIP_ENTRY_HASH";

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

/// Removes the hash from the labels, and returns it.
std::string extract_hash(Shared<Labels>& labels) {
  Labels rest = *labels;
  auto hash = rest.extract(kHashLabel);
  labels = rest.empty() ? Shared<Labels>{} : Shared{std::move(rest)};
  return hash ? std::move(hash.mapped()) : std::string{};
}

}  // namespace

const External::Declaration& External::Declarer::declaration_of(const VipLabel& vip) const {
  static const Declaration none;
  const auto found = vips.find(vip);
  return found == vips.end() ? none : found->second;
}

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
    for (const auto& [vip, declaration] : own.vips) write_changes(vip, {}, declaration);
  } else {
    own.vips.clear();
  }
  nodes_.insert_or_assign(self_, std::move(own));
}

void External::declare(const std::vector<ExternalVip>& declared) {
  if (!may_write_) return;
  std::map<VipLabel, Declaration> next;
  for (const ExternalVip& entry : declared) {
    VipLabel vip = entry.vip;
    vip.policy = {};
    Declaration declaration{static_backends(entry), entry_hash(entry)};
    if (!declaration.backends.empty()) next.emplace(std::move(vip), std::move(declaration));
  }
  Declarer& own = nodes_.at(self_);
  for (const auto& [vip, after] : next) write_changes(vip, own.declaration_of(vip), after);
  for (const auto& [vip, before] : own.vips) {
    if (next.contains(vip)) continue;
    write_changes(vip, before, {});
    note_withdrawal(vip);
  }
  own.vips = std::move(next);
}

void External::write_changes(const VipLabel& vip, const Declaration& before,
                             const Declaration& after) {
  Observation changes;
  append_changes(vip, before.backends, after.backends, changes);
  if (before.hash != after.hash) {  // every record has it
    changes.tasks.clear();
    append_changes(vip, {}, after.backends, changes);
  }
  if (changes.tasks.empty() && changes.tasks_gone.empty()) return;
  changed_.insert(vip);
  if (self_.empty()) return;
  const ShardId shard = own_shard();
  for (Task& task : changes.tasks) {
    Labels labels = *task.edge_labels;
    labels.emplace(kHashLabel, after.hash);
    task.edge_labels = Shared{std::move(labels)};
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
    if (nodes_.at(self_).declaration_of(key->vip).backends.contains(key->endpoint)) return;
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
    auto& [backends, hash] = vips[key->vip];
    hash = extract_hash(backend->labels);
    if (!backends.empty() && backends.begin()->second.labels == backend->labels) {
      backend->labels = backends.begin()->second.labels;  // shares the memory
    }
    backends.insert_or_assign(key->endpoint, std::move(*backend));
  } else if (const auto known = vips.find(key->vip); known != vips.end()) {
    known->second.backends.erase(key->endpoint);
    if (!known->second.backends.empty()) return;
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
    for (const auto& [vip, declaration] : node.vips) changed_.insert(vip);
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

/// Returns the nodes that have the entry from which these backends come. The backends alone do not
/// show a source that one node could not resolve, so nodes with equal hashes have the same entry.
std::set<const External::Declarer*> External::nodes_with_entry_of(
    const VipLabel& vip, const StaticBackends& backends) const {
  std::set<const Declarer*> found;
  std::set<std::string_view> hashes;
  for (const auto& [id, node] : nodes_) {
    const Declaration& declared = node.declaration_of(vip);
    if (declared.backends.empty() || !is_same_declaration(declared.backends, backends)) continue;
    found.insert(&node);
    if (!declared.hash.empty()) hashes.insert(declared.hash);
  }
  for (const auto& [id, node] : nodes_) {
    if (hashes.contains(node.declaration_of(vip).hash)) found.insert(&node);
  }
  return found;
}

/// Returns the node whose declaration of `vip` applies, or null if there is none.
const External::Declarers::value_type* External::select(const VipLabel& vip,
                                                        const StaticBackends& served) const {
  const Declarers::value_type* best = nullptr;
  std::tuple<Presence, bool, int, bool> best_rank;
  const auto by_content = [](const StaticBackends* a, const StaticBackends* b) { return *a < *b; };
  std::map<const StaticBackends*, int, decltype(by_content)> votes;
  for (const auto& [id, node] : nodes_) {
    if (node.presence == Presence::alive) ++votes[&node.declaration_of(vip).backends];
  }
  const std::set<const Declarer*> with_served_entry = nodes_with_entry_of(vip, served);
  for (const auto& node : nodes_) {
    const StaticBackends& declared = node.second.declaration_of(vip).backends;
    const Presence presence = node.second.presence;
    if (declared.empty() || presence == Presence::forgotten) continue;
    const bool differs = declared != served;
    // An unknown node may have been gone for months, so it can keep a VIP but not create one.
    if (presence == Presence::unknown && differs) continue;
    const std::tuple rank{presence, !with_served_entry.contains(&node.second), -votes[&declared],
                          differs};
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
  const std::set<const Declarer*> agreeing =
      nodes_with_entry_of(vip, selected->second.declaration_of(vip).backends);
  bool disputed = false;
  for (const auto& [id, node] : nodes_) {
    const StaticBackends& declared = node.declaration_of(vip).backends;
    if (declared.empty() || node.presence == Presence::forgotten) continue;
    const bool was_in_use = declared == served || declared == backends_in(*restored_, vip);
    if (node.presence == Presence::unknown && !was_in_use) continue;
    dispute.nodes.push_back(id);
    disputed = disputed || !agreeing.contains(&node);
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
        selected == nullptr ? kNoBackends : selected->second.declaration_of(vip).backends;
    return !append_changes(vip, served, wanted, out);
  });
  append_owner_changes(view, out);
  return out;
}

/// Adds the frameworks and the agent that the tasks need, and removes those without tasks.
void External::append_owner_changes(const Table& view, Observation& out) {
  bool needs_agent = false;
  for (const Origin origin : kEntryOrigins) {
    Framework framework = static_framework(origin);
    const bool is_known = view.frameworks().contains(framework.id);
    const bool gains_tasks = std::ranges::contains(out.tasks, framework.id, &Task::framework_id);
    const bool is_needed = gains_tasks || has_tasks_of(view, framework.id);
    needs_agent = needs_agent || is_needed;
    if (is_known && !is_needed) out.frameworks_gone.push_back(framework.id);
    if (gains_tasks || (is_needed && !is_known)) out.frameworks.push_back(std::move(framework));
  }
  if (!needs_agent && has_external(view)) out.agents_gone = {static_agent().id};
  if (needs_agent && (!out.tasks.empty() || !has_external(view))) out.agents = {static_agent()};
}

void External::add_to(Observation& snapshot, const Table& view, TimePoint now) {
  Observation due = difference(view, now);
  std::ranges::move(due.agents, std::back_inserter(snapshot.agents));
  std::ranges::move(due.frameworks, std::back_inserter(snapshot.frameworks));
  std::ranges::move(due.tasks, std::back_inserter(snapshot.tasks));
  std::ranges::move(due.tasks_gone, std::back_inserter(snapshot.tasks_gone));
}

}  // namespace muster::cluster
