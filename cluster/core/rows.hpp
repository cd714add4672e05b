#pragma once

#include <cstddef>
#include <cstdint>
#include <iterator>
#include <memory>
#include <type_traits>
#include <utility>

#include "base/assert.hpp"
#include "base/task.hpp"
#include "cluster/core/records.hpp"
#include "cluster/core/stored_task.hpp"

// The rows of Table, and a read-only view of the visible ones.
namespace muster::cluster {

/// An agent, framework, master or VIP allocation.
template <class T>
struct Row {
  std::shared_ptr<const T> value;
  std::uint32_t confirmed_in =
      0;  // the round (see Table::unconfirm()) in which the record last arrived
};

struct AgentRow : Row<Agent> {
  /// The placement of the task that was last joined with the agent, for the next task to share.
  StoredTask::PlacementPtr last_placement;
};

/// A task. It can have two records: one from the publisher, and one from its agent's speaker (the
/// local reporter), which takes precedence.
struct TaskRow {
  StoredTask::Ptr value;       // the speaker's record if there is one, otherwise the publisher's
  StoredTask::Ptr overridden;  // the publisher's record, if both exist
  const AgentId* agent = nullptr;        // points to a key of Table's agent index
  std::uint32_t confirmed_in = 0;        // as in Row, for the publisher's record
  std::uint32_t decoded_index : 30 = 0;  // an index into Table::Batch::decoded; below kMaxTasks
  bool from_disk : 1 = false;            // the speaker has not repeated its record since startup
  bool visible : 1 = false;  // its agent and framework are known, and it has not terminated

  bool is_local() const noexcept { return value->told(); }
  /// These two return null if there is no such record.
  const StoredTask* publisher_record() const noexcept {
    if (overridden != nullptr) return &*overridden;
    return is_local() ? nullptr : &*value;
  }
  const StoredTask* speaker_record() const noexcept { return is_local() ? &*value : nullptr; }
  /// Returns true if either record says that the task has terminated.
  bool has_ended() const noexcept { return value->has_ended() || overridden_has_ended(); }
  bool overridden_has_ended() const noexcept {
    return overridden != nullptr && overridden->has_ended();
  }
  /// Returns the shard that contains the given record of this task.
  ShardId shard_of(const StoredTask& record) const {
    return {record.told() ? ShardKind::agent_tasks : ShardKind::agent, *agent};
  }
};
static_assert(sizeof(TaskRow) == 32);  // a large cluster has very many rows

template <class T>
bool is_visible(const Row<T>&) noexcept {
  return true;
}
inline bool is_visible(const TaskRow& row) noexcept {
  return row.visible;
}

/// Returns the public value of a row.
template <class T>
const std::shared_ptr<const T>& value_of(const Row<T>& row) noexcept {
  return row.value;
}
inline std::shared_ptr<const Task> value_of(const TaskRow& row) {
  return std::make_shared<const Task>(row.value->task());
}

/// A map-like view of the visible rows. Each access to a task decodes it, which takes 1 to 2 µs;
/// see Table::list() for bulk access.
template <class Rows>
class VisibleRows {
 public:
  using key_type = typename Rows::key_type;
  using Value = decltype(value_of(std::declval<const typename Rows::mapped_type&>()));
  using mapped_type = std::remove_cvref_t<Value>;
  struct Entry {
    const key_type& first;
    Value second;
    const Entry* operator->() const noexcept { return this; }
  };
  class Iterator {
   public:
    using iterator_category = std::forward_iterator_tag;
    using value_type = Entry;
    using difference_type = std::ptrdiff_t;
    using pointer = Entry;
    using reference = Entry;
    Iterator() = default;
    Iterator(typename Rows::const_iterator at, typename Rows::const_iterator end)
        : at_{at}, end_{end} {
      skip();
    }
    Entry operator*() const { return {at_->first, value_of(at_->second)}; }
    Entry operator->() const { return **this; }
    Iterator& operator++() {
      ++at_;
      skip();
      return *this;
    }
    Iterator operator++(int) {
      const Iterator before = *this;
      ++*this;
      return before;
    }
    friend bool operator==(const Iterator& a, const Iterator& b) { return a.at_ == b.at_; }

   private:
    void skip() {
      while (at_ != end_ && !is_visible(at_->second)) ++at_;
    }
    typename Rows::const_iterator at_, end_;
  };

  VisibleRows(const Rows& rows, std::size_t size) noexcept : rows_{&rows}, size_{size} {}
  Iterator begin() const { return {rows_->begin(), rows_->end()}; }
  Iterator end() const { return {rows_->end(), rows_->end()}; }
  std::size_t size() const noexcept { return size_; }
  bool empty() const noexcept { return size_ == 0; }
  Iterator find(const key_type& key) const {
    const auto row = rows_->find(key);
    return row != rows_->end() && is_visible(row->second) ? Iterator{row, rows_->end()} : end();
  }
  bool contains(const key_type& key) const { return find(key) != end(); }
  /// Returns null if the key is absent or its row is not visible.
  mapped_type get(const key_type& key) const {
    // A fast path for keys that arrive in ascending order.
    if (rows_->empty() || rows_->rbegin()->first < key) return nullptr;
    const auto row = rows_->find(key);
    return row != rows_->end() && is_visible(row->second) ? value_of(row->second) : nullptr;
  }
  Value at(const key_type& key) const {
    const auto row = rows_->find(key);
    MUSTER_ASSERT(row != rows_->end() && is_visible(row->second));
    return value_of(row->second);
  }

 private:
  const Rows* rows_;
  std::size_t size_;
};

}  // namespace muster::cluster
