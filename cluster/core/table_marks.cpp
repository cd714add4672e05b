// The table's instance and drain records, from which it derives Task::exclusion.

#include <utility>

#include "cluster/core/table.hpp"

namespace muster::cluster {

void Table::apply_instance(const RecordWrite& write, Batch& batch) {
  const auto key = parse_mark_key(write.key);
  if (!key) return refuse(write, DecodeError::bad_key);
  const auto known = instances_.find(*key);
  if (write.value) {
    const auto record = decode_instance(*write.value);
    if (!record) return refuse(write, record.error());
    if (known == instances_.end() && instances_.size() >= kMaxTasks) {
      return refuse(write, DecodeError::too_long);
    }
    instances_.insert_or_assign(*key, InstanceRow{write.shard.agent, *record, current_round()});
  } else if (known != instances_.end() && known->second.agent == write.shard.agent) {
    instances_.erase(known);
  }
  rejoin_if_known(*key, batch);
}

void Table::apply_drain(const RecordWrite& write, Batch& batch) {
  const auto key = parse_mark_key(write.key);
  if (!key) return refuse(write, DecodeError::bad_key);
  if (write.value) {
    const auto record = decode_drain(*write.value);
    if (!record) return refuse(write, record.error());
    if (!drains_.contains(*key) && drains_.size() >= kMaxOtherRecords) {
      return refuse(write, DecodeError::too_long);
    }
    drains_.insert_or_assign(*key, *record);
  } else {
    drains_.erase(*key);
  }
  rejoin_if_known(*key, batch);
}

void Table::rejoin_if_known(const TaskKey& key, Batch& batch) {
  if (const auto task = tasks_.find(key); task != tasks_.end()) rejoin(*task, batch);
}

ClusterDelta Table::set_instances_frozen(bool frozen) {
  ClusterDelta delta;
  if (std::exchange(instances_frozen_, frozen) == frozen) return delta;
  Batch batch{*this};
  for (const auto& [key, instance] : instances_) rejoin_if_known(key, batch);
  finish(batch, delta.tasks);
  return delta;
}

Exclusion Table::exclusion_of(const TaskKey& key, const AgentId& agent) const {
  const auto instance = instances_.find(key);
  const bool replaced = instance != instances_.end() && instance->second.record.replaced &&
                        instance->second.agent == agent;
  if (replaced && (!instances_frozen_ || unseen_.contains(agent))) {
    return instance->second.record.single ? Exclusion::superseded : Exclusion::replaced;
  }
  const auto drain = drains_.find(key);
  return drain != drains_.end() && drain->second.drained ? Exclusion::drained : Exclusion::none;
}

RecordWrite Table::read_instance(const TaskKey& key, const AgentId& agent) const {
  RecordWrite write{{ShardKind::agent, agent}, mark_key(RecordKind::instance, key), std::nullopt};
  const auto instance = instances_.find(key);
  if (instance != instances_.end() && instance->second.agent == agent) {
    write.value = encode(instance->second.record);
  }
  return write;
}

RecordWrite Table::read_drain(const TaskKey& key) const {
  RecordWrite write{drain_shard(key), mark_key(RecordKind::drain, key), std::nullopt};
  if (const auto drain = drains_.find(key); drain != drains_.end()) {
    write.value = encode(drain->second);
  }
  return write;
}

}  // namespace muster::cluster
