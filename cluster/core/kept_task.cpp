#include "cluster/core/kept_task.hpp"

#include <algorithm>
#include <new>

#include "base/assert.hpp"
#include "cluster/core/record_fields.hpp"
#include "cluster/core/records.hpp"

namespace muster::cluster {

KeptTask::KeptTask(std::span<const std::byte> head, bool told, bool ended, Joined joined)
    : size_{static_cast<std::uint32_t>(head.size()) & kSizeMask}, told_{told}, ended_{ended} {
  take(std::move(joined));
  std::ranges::copy(head, reinterpret_cast<std::byte*>(this + 1));
}

void KeptTask::take(Joined joined) noexcept {
  id_ = std::move(joined.id);
  agent_ = std::move(joined.agent);
  framework_ = std::move(joined.framework);
  of_app_ = std::move(joined.of_app);
  by_marathon_ = joined.by_marathon;
  host_down_ = joined.host_down;
  agent_unreachable_ = joined.agent_unreachable;
  exclusion_ = joined.exclusion;
}

KeptTask::Ptr KeptTask::make(std::span<const std::byte> head, bool told, bool ended,
                             Joined joined) {
  void* const place = ::operator new(sizeof(KeptTask) + head.size());
  return Ptr{new (place) KeptTask{head, told, ended, std::move(joined)}};
}

void KeptTask::destroy(KeptTask* at) noexcept {
  at->~KeptTask();
  ::operator delete(at);
}

KeptTask::Ptr KeptTask::keep(const Task& said, std::span<const std::byte> record) {
  const std::size_t end = edge_labels_at(record);
  Joined joined;
  if (end < record.size()) {
    const auto rest = record.subspan(end);
    joined.of_app =
        std::make_shared<const OfApp>(OfApp{{}, said.edge_labels, {rest.begin(), rest.end()}});
  }
  return make(record.first(end), said.told, is_terminal(said.state), std::move(joined));
}

KeptTask::Ptr KeptTask::join(Ptr word, Joined joined) {
  // Nobody else has it yet, so that it may change.
  if (Count::load(word.at_->owners_) > 1) {
    return make(word->head(), word->told(), word->has_ended(), std::move(joined));
  }
  word.at_->take(std::move(joined));
  return word;
}

Task KeptTask::task() const {
  auto said = decode_task_value(head());
  MUSTER_ASSERT(said.has_value());  // it was read before
  complete(*said);
  return std::move(*said);
}

void KeptTask::complete(Task& task) const {
  task.id = id_;
  task.told = told_;
  if (framework_ != nullptr) {
    task.framework_id = framework_->id;
    task.framework_name = framework_->name;
  }
  if (agent_ != nullptr) {
    task.agent_id = agent_->id;
    task.agent_addresses = agent_->addresses;
    task.agent_zone = agent_->zone;
  }
  task.edge_labels = of_app_ != nullptr ? of_app_->edge_labels : Shared<Labels>{};
  task.app = of_app_ != nullptr ? of_app_->marathon : Shared<MarathonApp>{};
  task.health_by_marathon = by_marathon_;
  task.host_down = host_down_;
  task.agent_unreachable = agent_unreachable_;
  task.exclusion = exclusion_;
  // The record does not contain these, and the view must be the same on all nodes.
  task.single = false;
  task.started_ms = 0;
}

std::vector<std::byte> KeptTask::record() const {
  std::vector<std::byte> octets;
  octets.reserve(head().size() + rest().size());
  octets.insert(octets.end(), head().begin(), head().end());
  octets.insert(octets.end(), rest().begin(), rest().end());
  return octets;
}

bool KeptTask::says(std::span<const std::byte> record) const noexcept {
  const auto first = head();
  return record.size() == first.size() + rest().size() &&
         std::ranges::equal(first, record.first(first.size())) &&
         std::ranges::equal(rest(), record.subspan(first.size()));
}

std::string_view KeptTask::name() const noexcept {
  ByteReader reader{head().subspan(1)};  // skips the version; the name is the first field
  return reader.varint() == task_field::name ? reader.text() : std::string_view{};
}

bool KeptTask::is_same(const KeptTask& other) const {
  const auto same = [](const auto& a, const auto& b) {
    return a == b || (a != nullptr && b != nullptr && *a == *b);
  };
  return told_ == other.told_ && host_down_ == other.host_down_ &&
         agent_unreachable_ == other.agent_unreachable_ && exclusion_ == other.exclusion_ &&
         by_marathon_ == other.by_marathon_ && same(agent_, other.agent_) &&
         same(framework_, other.framework_) && same(of_app_, other.of_app_) &&
         std::ranges::equal(head(), other.head());
}

}  // namespace muster::cluster
