#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include <boost/smart_ptr/intrusive_ref_counter.hpp>

#include "base/task.hpp"

namespace muster::cluster {

/// A task as the table keeps it: its record, octet for octet, and what that is joined with. It
/// takes a third of the memory of a Task, which task() makes of it. Any thread may have a Ptr: what
/// it leads to does not change.
class KeptTask {
  using Count = boost::thread_safe_counter;

 public:
  /// What a task has in common with the others of its app: they share one.
  struct OfApp {
    Shared<MarathonApp> marathon;
    Shared<Labels> edge_labels;
    std::vector<std::byte> rest;  // of the record, from its first edge label on
    friend bool operator==(const OfApp&, const OfApp&) = default;
  };
  /// What the record does not say.
  struct Joined {
    TaskId id;                                   // one text with the row's key
    std::shared_ptr<const Agent> agent;          // null: not visible
    std::shared_ptr<const Framework> framework;  // the same
    std::shared_ptr<const OfApp> of_app;         // null: there is nothing of that
    Health by_marathon = Health::unchecked;
    bool host_down = false;
    bool agent_unreachable = false;
    Exclusion exclusion = Exclusion::none;
  };

  /// As std::shared_ptr, in half of its size.
  class Ptr {
   public:
    Ptr() noexcept = default;
    Ptr(std::nullptr_t) noexcept {}  // NOLINT(google-explicit-constructor): as std::shared_ptr
    Ptr(const Ptr& other) noexcept : at_{other.at_} {
      if (at_ != nullptr) Count::increment(at_->owners_);
    }
    Ptr(Ptr&& other) noexcept : at_{std::exchange(other.at_, nullptr)} {}
    Ptr& operator=(Ptr other) noexcept {
      std::swap(at_, other.at_);
      return *this;
    }
    ~Ptr() {
      if (at_ != nullptr && Count::decrement(at_->owners_) == 0) KeptTask::destroy(at_);
    }
    const KeptTask& operator*() const noexcept { return *at_; }
    const KeptTask* operator->() const noexcept { return at_; }
    friend bool operator==(const Ptr&, const Ptr&) noexcept = default;

   private:
    friend class KeptTask;
    explicit Ptr(KeptTask* at) noexcept : at_{at} {}
    KeptTask* at_ = nullptr;
  };

  KeptTask(const KeptTask&) = delete;
  KeptTask& operator=(const KeptTask&) = delete;

  /// `record` is valid, and `said` what it says.
  static Ptr keep(const Task& said, std::span<const std::byte> record);
  /// The same word, joined anew.
  static Ptr join(Ptr word, Joined joined);

  /// What the record says, and what it is joined with.
  Task task() const;
  /// Adds to what the record says what it is joined with.
  void complete(Task& task) const;
  std::vector<std::byte> record() const;
  bool says(std::span<const std::byte> record) const noexcept;
  /// Returns Task::name without decoding the rest of the record.
  std::string_view name() const noexcept;
  /// Two that are not the same may still make equal tasks.
  bool is_same(const KeptTask& other) const;

  /// Empty: it was never joined.
  const TaskId& id() const noexcept { return id_; }
  const std::shared_ptr<const OfApp>& of_app() const noexcept { return of_app_; }
  bool host_down() const noexcept { return host_down_; }
  bool told() const noexcept { return told_; }
  bool has_ended() const noexcept { return ended_; }
  /// The record's two parts.
  std::span<const std::byte> head() const noexcept {
    return {reinterpret_cast<const std::byte*>(this + 1), size_};
  }
  std::span<const std::byte> rest() const noexcept {
    return of_app_ ? std::span<const std::byte>{of_app_->rest} : std::span<const std::byte>{};
  }

 private:
  KeptTask(std::span<const std::byte> head, bool told, bool ended, Joined joined);
  void take(Joined joined) noexcept;
  ~KeptTask() = default;
  static Ptr make(std::span<const std::byte> head, bool told, bool ended, Joined joined);
  static void destroy(KeptTask* at) noexcept;

  static constexpr std::uint32_t kSizeMask = (1U << 24U) - 1;  // of a record, which is far smaller

  Count::type owners_{1};
  std::uint32_t size_ : 24;
  bool told_ : 1;
  bool ended_ : 1;
  bool host_down_ : 1 = false;
  bool agent_unreachable_ : 1 = false;
  Exclusion exclusion_ = Exclusion::none;
  Health by_marathon_ = Health::unchecked;
  TaskId id_;
  std::shared_ptr<const Agent> agent_;
  std::shared_ptr<const Framework> framework_;
  std::shared_ptr<const OfApp> of_app_;
  // Behind it, in the same allocation: size_ octets, the record's head.
};

}  // namespace muster::cluster
