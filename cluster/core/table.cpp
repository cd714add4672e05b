#include "cluster/core/table.hpp"

#include <string>
#include <utility>

// Applies all records except those of tasks, which are in table_tasks.cpp.
namespace muster::cluster {
namespace {

constexpr std::size_t kMaxShownKey = 200;  // keys can be long and contain any byte

std::string describe(const RecordWrite& write) {
  std::string text = "record kind " + std::to_string(static_cast<unsigned>(write.key.kind)) + ' ';
  for (const char c : write.key.id.substr(0, kMaxShownKey)) {
    text += c >= 0x20 && c < 0x7F ? c : '/';
  }
  if (write.shard.kind == ShardKind::agent || write.shard.kind == ShardKind::agent_tasks) {
    text += " of agent " + write.shard.agent.str();
  }
  return text;
}

}  // namespace

ClusterDelta Table::apply(std::span<const RecordWrite> writes, Source source,
                          std::vector<Said> decoded) {
  source_ = source;
  if (source == Source::disk) all_confirmed_ = false;
  Batch batch{*this};
  auto next = decoded.begin();
  for (std::size_t i = 0; i < writes.size(); ++i) {
    if (next != decoded.end() && next->write == i) {
      put_task_record(std::move((next++)->task), *writes[i].value, batch);
    } else {
      apply_one(writes[i], batch);
    }
  }
  ClusterDelta delta;
  finish(batch, delta.tasks);
  batch.agents.finish(delta.agents);
  batch.frameworks.finish(delta.frameworks);
  batch.masters.finish(delta.masters);
  batch.vips.finish(delta.vips);
  batch.former_vips.finish(delta.former_vips);
  return delta;
}

void Table::apply_one(const RecordWrite& write, Batch& batch) {
  if (write.shard.kind == ShardKind::claims) return;    // handled by the publisher
  if (write.shard.kind == ShardKind::marathon) return;  // handled by Checks
  if (write.shard.kind == ShardKind::external) return;  // handled by External
  if (write.shard.kind == ShardKind::networks) return;  // handled by Subnets
  if (!is_in_place(write)) return refuse(write, DecodeError::bad_kind);
  switch (write.key.kind) {
    case RecordKind::task:
      return apply_task(write, batch);
    case RecordKind::agent:
      return apply_agent(write, batch);
    case RecordKind::framework:
      return apply_framework(write, batch);
    case RecordKind::master:
      return apply_master(write, batch);
    case RecordKind::vip:
      return apply_vip(write, batch);
    case RecordKind::complete:
      return apply_complete(write);
    case RecordKind::speaker:
      return apply_speaker(write);
    case RecordKind::instance:
      return apply_instance(write, batch);
    case RecordKind::drain:
      return apply_drain(write, batch);
    case RecordKind::node_address:
    case RecordKind::watcher:
    case RecordKind::marathon_connection:
    case RecordKind::marathon_app_status:
    case RecordKind::checked_task:
    case RecordKind::marathon_app:
    case RecordKind::subnet:
      return;
  }
  // Ignore record kinds from later releases.
}

template <class Rows, class T>
bool Table::put(Rows& rows, const typename Rows::key_type& key, T value, Touched<Rows>& touched) {
  const auto known = rows.find(key);
  if (known == rows.end() && rows.size() >= kMaxOtherRecords) return false;
  touched.note(key);
  Row<T>& row = known != rows.end() ? known->second : rows[key];
  row = {std::make_shared<const T>(std::move(value)), current_round()};
  return true;
}

void Table::apply_agent(const RecordWrite& write, Batch& batch) {
  AgentId id{write.key.id};
  const auto known = agents_.find(id);
  const auto before = known != agents_.end() ? known->second.value : nullptr;
  if (known != agents_.end()) {
    id = known->first;  // share the ID's string
    if (!is_confirmed(known->second)) --unconfirmed_agents_;
  }
  const bool was_unseen = unseen_.contains(id);
  if (!write.value) {
    if (before == nullptr) return;
    batch.agents.note(*known);
    agents_.erase(known);
    unseen_.erase(id);
    return rejoin_tasks_of(id, batch);
  }
  auto agent = decode_agent(write.key, *write.value);
  const bool unseen = agent && agent->unseen;
  if (agent) agent->id = id;
  const bool stored = agent && put(agents_, id, static_cast<Agent&&>(*agent), batch.agents);
  if (!stored) refuse(write, agent ? DecodeError::too_long : agent.error());
  const auto current = agents_.find(id);
  if (current != agents_.end() && !is_confirmed(current->second)) ++unconfirmed_agents_;
  if (!stored) return;
  if (unseen) {
    unseen_.insert(id);
  } else {
    unseen_.erase(id);
  }
  const Agent& after = *current->second.value;
  const bool same = before != nullptr && before->addresses == after.addresses &&
                    before->zone == after.zone && was_unseen == unseen;
  if (!same) rejoin_tasks_of(id, batch);
}

void Table::apply_framework(const RecordWrite& write, Batch& batch) {
  FrameworkId id{write.key.id};
  const auto known = frameworks_.find(id);
  const auto before = known != frameworks_.end() ? known->second.value : nullptr;
  if (before != nullptr) id = known->first;  // share the ID's string
  if (write.value) {
    auto framework = decode_framework(write.key, *write.value);
    if (!framework) return refuse(write, framework.error());
    framework->id = id;
    const std::string name = framework->name;
    if (!put(frameworks_, id, std::move(*framework), batch.frameworks)) {
      return refuse(write, DecodeError::too_long);
    }
    if (before != nullptr && before->name == name) return;
  } else {
    if (before == nullptr) return;
    batch.frameworks.note(*known);
    frameworks_.erase(known);
  }
  for (auto task = tasks_.lower_bound({id, TaskId{}});
       task != tasks_.end() && task->first.framework == id; ++task) {
    rejoin(*task, batch);
  }
}

void Table::apply_master(const RecordWrite& write, Batch& batch) {
  const auto endpoint = Endpoint::parse(write.key.id);
  if (!endpoint) return refuse(write, DecodeError::bad_key);
  if (!write.value) {
    batch.masters.note(*endpoint);
    masters_.erase(*endpoint);
    return;
  }
  auto master = decode_master(write.key, *write.value);
  if (!master) return refuse(write, master.error());
  if (!put(masters_, *endpoint, std::move(*master), batch.masters)) {
    refuse(write, DecodeError::too_long);
  }
}

void Table::apply_vip(const RecordWrite& write, Batch& batch) {
  const VipName name{write.key.id};
  if (!write.value) {
    batch.vips.note(name);
    batch.former_vips.note(name);
    vips_.erase(name);
    former_vips_.erase(name);
    vip_records_.erase(name);
    return;
  }
  auto record = decode_vip(write.key, *write.value);
  if (!record) return refuse(write, record.error());
  if (!put(vips_, name, VipAllocation{record->allocation}, batch.vips)) {
    return refuse(write, DecodeError::too_long);
  }
  if (!record->former.empty()) {
    put(former_vips_, name, FormerVip{name, record->former}, batch.former_vips);
  } else if (former_vips_.contains(name)) {
    batch.former_vips.note(name);
    former_vips_.erase(name);
  }
  vip_records_.insert_or_assign(name, std::move(*record));
}

void Table::apply_complete(const RecordWrite& write) {
  if (!write.value) {
    complete_record_.reset();
    return;
  }
  const auto record = decode_complete(write.key, *write.value);
  if (!record) return refuse(write, record.error());
  complete_record_ = *record;
}

void Table::apply_speaker(const RecordWrite& write) {
  if (!write.value) {
    speakers_.erase(write.shard.agent);
    return;
  }
  auto record = decode_speaker(write.key, *write.value);
  if (!record) return refuse(write, record.error());
  if (speakers_.size() >= kMaxOtherRecords && !speakers_.contains(write.shard.agent)) {
    return refuse(write, DecodeError::too_long);
  }
  speakers_.insert_or_assign(write.shard.agent, std::move(*record));
}

/// Reports an invalid record. The previous value stays and counts as confirmed, so that an older
/// node keeps an object whose newer record it cannot decode.
void Table::refuse(const RecordWrite& write, DecodeError error) {
  const auto confirm_row = [this](auto& rows, const auto& key) {
    const auto row = rows.find(key);
    if (row != rows.end()) row->second.confirmed_in = current_round();
  };
  note_problem({"record", describe(write), std::string{to_string(error)}});
  if (!write.value || !is_in_place(write)) return;
  if (write.key.kind == RecordKind::framework) confirm_row(frameworks_, FrameworkId{write.key.id});
  if (write.key.kind == RecordKind::agent) confirm_row(agents_, AgentId{write.key.id});
  if (write.key.kind == RecordKind::vip) confirm_row(vips_, VipName{write.key.id});
  if (write.key.kind == RecordKind::master) {
    if (const auto endpoint = Endpoint::parse(write.key.id)) confirm_row(masters_, *endpoint);
  }
  if (write.key.kind != RecordKind::task) return;
  const auto key = parse_task_key(write.key);
  const auto task = key ? tasks_.find(*key) : tasks_.end();
  if (task == tasks_.end() || *task->second.agent != write.shard.agent) return;
  if (write.shard.kind == ShardKind::agent) {
    task->second.confirmed_in = current_round();
  } else if (task->second.is_local()) {
    set_from_disk(task->second, source_ == Source::disk);
  }
}

void Table::note_problem(Problem problem) {
  if (problems_.size() < kMaxProblems) problems_.push_back(std::move(problem));
}

std::vector<Problem> Table::take_problems() {
  return std::exchange(problems_, {});
}

}  // namespace muster::cluster
