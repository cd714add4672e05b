#include "cluster/core/stored_task.hpp"

#include <algorithm>
#include <new>

#include "base/assert.hpp"
#include "cluster/core/record_fields.hpp"
#include "cluster/core/records.hpp"

namespace muster::cluster {

StoredTask::StoredTask(std::span<const std::byte> head, bool told, bool ended, Joined joined)
    : size_{static_cast<std::uint32_t>(head.size()) & kSizeMask}, is_local_{told}, ended_{ended} {
  set_joined(std::move(joined));
  std::ranges::copy(head, reinterpret_cast<std::byte*>(this + 1));
}

void StoredTask::set_joined(Joined joined) noexcept {
  id_ = std::move(joined.id);
  placement_ = std::move(joined.placement);
  app_data_ = std::move(joined.app_data);
  by_marathon_ = joined.by_marathon;
  host_down_ = joined.host_down;
  agent_unreachable_ = joined.agent_unreachable;
  exclusion_ = joined.exclusion;
}

StoredTask::Ptr StoredTask::make(std::span<const std::byte> head, bool told, bool ended,
                                 Joined joined) {
  void* const memory = ::operator new(sizeof(StoredTask) + head.size());
  return Ptr{new (memory) StoredTask{head, told, ended, std::move(joined)}};
}

void StoredTask::destroy(StoredTask* at) noexcept {
  at->~StoredTask();
  ::operator delete(at);
}

StoredTask::Ptr StoredTask::from_record(const Task& decoded, std::span<const std::byte> record) {
  const std::size_t end = edge_labels_at(record);
  Joined joined;
  if (end < record.size()) {
    const auto rest = record.subspan(end);
    joined.app_data = std::make_shared<const AppData>(
        AppData{{}, decoded.edge_labels, {rest.begin(), rest.end()}});
  }
  return make(record.first(end), decoded.told, is_terminal(decoded.state), std::move(joined));
}

StoredTask::Ptr StoredTask::join(Ptr stored, Joined joined) {
  // An object with other owners is immutable, so copy it. Otherwise update it in place.
  if (Count::load(stored.task_->owners_) > 1) {
    return make(stored->head(), stored->told(), stored->has_ended(), std::move(joined));
  }
  stored.task_->set_joined(std::move(joined));
  return stored;
}

Task StoredTask::task() const {
  auto decoded = decode_task_value(head());
  MUSTER_ASSERT(decoded.has_value());  // the record was validated when it was stored
  complete(*decoded);
  return std::move(*decoded);
}

void StoredTask::complete(Task& task) const {
  task.id = id_;
  task.told = is_local_;
  if (placement_ != nullptr) {
    task.framework_id = placement_->framework->id;
    task.framework_name = placement_->framework->name;
    task.agent_id = placement_->agent->id;
    task.agent_addresses = placement_->agent->addresses;
    task.agent_zone = placement_->agent->zone;
  }
  task.edge_labels = app_data_ != nullptr ? app_data_->edge_labels : Shared<Labels>{};
  task.app = app_data_ != nullptr ? app_data_->marathon : Shared<MarathonApp>{};
  task.health_by_marathon = by_marathon_;
  task.host_down = host_down_;
  task.agent_unreachable = agent_unreachable_;
  task.exclusion = exclusion_;
  // The record does not contain these, and the view must be the same on all nodes.
  task.single = false;
  task.started_ms = 0;
}

std::vector<std::byte> StoredTask::record() const {
  std::vector<std::byte> bytes;
  bytes.reserve(head().size() + rest().size());
  bytes.insert(bytes.end(), head().begin(), head().end());
  bytes.insert(bytes.end(), rest().begin(), rest().end());
  return bytes;
}

bool StoredTask::has_record(std::span<const std::byte> record) const noexcept {
  const auto first = head();
  return record.size() == first.size() + rest().size() &&
         std::ranges::equal(first, record.first(first.size())) &&
         std::ranges::equal(rest(), record.subspan(first.size()));
}

std::string_view StoredTask::name() const noexcept {
  ByteReader reader{head().subspan(1)};  // skips the version; the name is the first field
  return reader.varint() == task_field::name ? reader.text() : std::string_view{};
}

std::string_view StoredTask::discovery_name() const noexcept {
  ByteReader reader{head().subspan(1)};
  auto field = reader.varint();
  if (field == task_field::name) {
    (void)reader.text();
    field = reader.varint();
  }
  return field == task_field::discovery_name ? reader.text() : std::string_view{};
}

bool StoredTask::is_same(const StoredTask& other) const {
  const auto same = [](const auto& a, const auto& b) {
    return a == b || (a != nullptr && b != nullptr && *a == *b);
  };
  const bool same_placement =
      placement_ == other.placement_ || (placement_ != nullptr && other.placement_ != nullptr &&
                                         same(placement_->agent, other.placement_->agent) &&
                                         same(placement_->framework, other.placement_->framework));
  return is_local_ == other.is_local_ && host_down_ == other.host_down_ &&
         agent_unreachable_ == other.agent_unreachable_ && exclusion_ == other.exclusion_ &&
         by_marathon_ == other.by_marathon_ && same_placement && same(app_data_, other.app_data_) &&
         std::ranges::equal(head(), other.head());
}

}  // namespace muster::cluster
