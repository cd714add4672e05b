#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include <boost/smart_ptr/intrusive_ptr.hpp>
#include <boost/smart_ptr/intrusive_ref_counter.hpp>

#include "base/task.hpp"

namespace muster::cluster {

/// The table's compact form of a task: its encoded record and the data joined to it. It uses a
/// third of the memory of a Task, which task() decodes on demand. A shared StoredTask is immutable,
/// so any thread may hold a Ptr.
class StoredTask {
  using Count = boost::thread_safe_counter;

 public:
  /// The data that all tasks of an app share.
  struct AppData {
    Shared<MarathonApp> marathon;
    Shared<Labels> edge_labels;
    std::vector<std::byte> rest;  // the end of the record, from its first edge label on
    friend bool operator==(const AppData&, const AppData&) = default;
  };
  /// The data that the tasks of a framework on one agent share.
  struct Placement : boost::intrusive_ref_counter<Placement> {
    Placement(std::shared_ptr<const Agent> on_agent, std::shared_ptr<const Framework> of_framework)
        : agent{std::move(on_agent)}, framework{std::move(of_framework)} {}
    std::shared_ptr<const Agent> agent;
    std::shared_ptr<const Framework> framework;
  };
  using PlacementPtr = boost::intrusive_ptr<const Placement>;
  /// The data that comes from other records, gossip and Marathon.
  struct Joined {
    TaskId id;                                // shares its string with the row's key
    PlacementPtr placement;                   // null if the task is not visible
    std::shared_ptr<const AppData> app_data;  // null without a Marathon app or edge labels
    Health by_marathon = Health::unchecked;
    bool host_down = false;
    bool agent_unreachable = false;
    Exclusion exclusion = Exclusion::none;
  };

  /// An intrusive shared pointer, half the size of std::shared_ptr.
  class Ptr {
   public:
    Ptr() noexcept = default;
    Ptr(std::nullptr_t) noexcept {}  // NOLINT(google-explicit-constructor): as std::shared_ptr
    Ptr(const Ptr& other) noexcept : task_{other.task_} {
      if (task_ != nullptr) Count::increment(task_->owners_);
    }
    Ptr(Ptr&& other) noexcept : task_{std::exchange(other.task_, nullptr)} {}
    Ptr& operator=(Ptr other) noexcept {
      std::swap(task_, other.task_);
      return *this;
    }
    ~Ptr() {
      if (task_ != nullptr && Count::decrement(task_->owners_) == 0) StoredTask::destroy(task_);
    }
    const StoredTask& operator*() const noexcept { return *task_; }
    const StoredTask* operator->() const noexcept { return task_; }
    friend bool operator==(const Ptr&, const Ptr&) noexcept = default;

   private:
    friend class StoredTask;
    explicit Ptr(StoredTask* at) noexcept : task_{at} {}
    StoredTask* task_ = nullptr;
  };

  StoredTask(const StoredTask&) = delete;
  StoredTask& operator=(const StoredTask&) = delete;

  /// Stores a valid `record`, of which `decoded` is the decoded form.
  static Ptr from_record(const Task& decoded, std::span<const std::byte> record);
  /// Returns the same record with new joined data.
  static Ptr join(Ptr stored, Joined joined);

  /// Decodes the record and adds the joined data.
  Task task() const;
  /// Adds the joined data to a task that was decoded from the record.
  void complete(Task& task) const;
  std::vector<std::byte> record() const;
  bool has_record(std::span<const std::byte> record) const noexcept;
  /// Returns Task::name without decoding the rest of the record.
  std::string_view name() const noexcept;
  std::string_view discovery_name() const noexcept;
  /// A cheap comparison without decoding. If it returns false, the decoded tasks may still be
  /// equal.
  bool is_same(const StoredTask& other) const;

  /// Empty until the first join().
  const TaskId& id() const noexcept { return id_; }
  /// The task must be visible.
  TaskKey key() const { return {placement_->framework->id, id_}; }
  const std::shared_ptr<const AppData>& app_data() const noexcept { return app_data_; }
  bool host_down() const noexcept { return host_down_; }
  /// Returns true if the record comes from the agent's speaker instead of the publisher.
  bool told() const noexcept { return is_local_; }
  bool has_ended() const noexcept { return ended_; }
  /// The record is head() followed by rest().
  std::span<const std::byte> head() const noexcept {
    return {reinterpret_cast<const std::byte*>(this + 1), size_};
  }
  std::span<const std::byte> rest() const noexcept {
    return app_data_ ? std::span<const std::byte>{app_data_->rest} : std::span<const std::byte>{};
  }

 private:
  StoredTask(std::span<const std::byte> head, bool told, bool ended, Joined joined);
  void set_joined(Joined joined) noexcept;
  ~StoredTask() = default;
  static Ptr make(std::span<const std::byte> head, bool told, bool ended, Joined joined);
  static void destroy(StoredTask* at) noexcept;

  static constexpr std::uint32_t kSizeMask = (1U << 24U) - 1;  // far above the largest record

  Count::type owners_{1};
  std::uint32_t size_ : 24;
  bool is_local_ : 1;
  bool ended_ : 1;
  bool host_down_ : 1 = false;
  bool agent_unreachable_ : 1 = false;
  Exclusion exclusion_ : 2 = Exclusion::none;
  Health by_marathon_ : 2 = Health::unchecked;
  TaskId id_;
  PlacementPtr placement_;
  std::shared_ptr<const AppData> app_data_;
  // The record's head, size_ bytes, follows in the same allocation.
};
static_assert(sizeof(StoredTask) == 40);  // every node has one for each task

}  // namespace muster::cluster
