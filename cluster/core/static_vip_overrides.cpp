#include "cluster/core/static_vip_overrides.hpp"

#include <set>
#include <variant>

namespace muster::cluster {
namespace {

template <class Value>
void append_record(std::vector<RecordWrite>& writes, ShardId shard, RecordKey key,
                   const Value& value) {
  auto encoded = encode(value);
  if (encoded) writes.push_back({std::move(shard), std::move(key), std::move(*encoded)});
}

/// Allocates the VIP addresses that `tasks` need and the view does not have. The allocator is
/// deterministic, so all nodes, and the next publisher, choose the same addresses.
void append_allocations(const Table& view, const VipOptions& options,
                        const std::vector<Task>& tasks, std::chrono::system_clock::time_point wall,
                        std::vector<RecordWrite>& writes) {
  std::set<VipUse> missing;
  std::set<VipName> names;
  for (const Task& task : tasks) {
    for (const VipUse& use : vip_uses(task)) {
      const auto& name = std::get<VipName>(use.host);
      const auto known = view.vips().get(name);
      if (known != nullptr && (known->v4 || !use.v4) && (known->v6 || !use.v6)) continue;
      missing.insert(use);
      names.insert(name);
    }
  }
  if (missing.empty()) return;
  VipAllocator allocator{options};
  for (const auto& [name, record] : view.vip_records()) {
    allocator.adopt(record);
    // Marked as used, so that a full range does not evict it.
    allocator.use({name, record.allocation.v4.has_value(), record.allocation.v6.has_value()});
  }
  for (const VipUse& use : missing) allocator.use(use);
  const auto seconds = std::chrono::duration_cast<std::chrono::seconds>(wall.time_since_epoch());
  for (const auto& [name, record] : allocator.settle(seconds.count())) {
    if (!record || !names.contains(name)) continue;
    append_record(writes, {ShardKind::vips, {}}, record_key(name), *record);
  }
}

}  // namespace

std::vector<RecordWrite> StaticVipOverrides::add(const Observation& changes, const VipOptions& vips,
                                                 std::chrono::system_clock::time_point wall) {
  std::vector<RecordWrite> writes;
  for (const Agent& agent : changes.agents) {
    if (table_.agents().contains(agent.id)) continue;
    append_record(writes, shard_of(agent), record_key(agent.id), agent);
  }
  for (const Framework& framework : changes.frameworks) {
    if (table_.frameworks().contains(framework.id)) continue;
    append_record(writes, {ShardKind::frameworks, {}}, record_key(framework.id), framework);
  }
  append_allocations(table_, vips, changes.tasks, wall, writes);
  for (const Task& task : changes.tasks) {
    append_record(writes, shard_of(task), record_key(key_of(task)), task);
  }
  for (const TaskGone& gone : changes.tasks_gone) {
    const auto row = table_.rows().find(gone.key);
    if (row == table_.rows().end()) continue;
    writes.push_back({{ShardKind::agent, *row->second.agent}, record_key(gone.key), std::nullopt});
  }
  for (const RecordWrite& write : writes) {
    // An unconfirmed task is known only from the saved state, so it must not be restored later.
    const auto task = parse_task_key(write.key);
    const auto row = task ? table_.rows().find(*task) : table_.rows().end();
    const bool unconfirmed = row != table_.rows().end() && !table_.is_confirmed(row->second);
    published_.try_emplace({write.shard, write.key},
                           unconfirmed ? std::nullopt : table_.read(write.shard, write.key).value);
  }
  return writes;
}

std::vector<RecordWrite> StaticVipOverrides::revert() {
  std::vector<RecordWrite> writes;
  for (auto& [name, published] : std::exchange(published_, {})) {
    writes.push_back({name.first, name.second, std::move(published)});
  }
  return writes;
}

std::vector<RecordWrite> StaticVipOverrides::filter_published(std::span<const RecordWrite> writes) {
  std::vector<RecordWrite> rest;
  for (const RecordWrite& write : writes) {
    const auto found = published_.find({write.shard, write.key});
    if (found != published_.end() && write.key.kind == RecordKind::task) {
      found->second = write.value;
      continue;
    }
    if (found != published_.end()) published_.erase(found);
    rest.push_back(write);
  }
  return rest;
}

std::vector<RecordWrite> StaticVipOverrides::commit() {
  std::vector<RecordWrite> removals;
  for (const auto& [name, published] : std::exchange(published_, {})) {
    RecordWrite own = table_.read(name.first, name.second);
    if (published && !own.value) removals.push_back(std::move(own));
  }
  return removals;
}

}  // namespace muster::cluster
