#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>

#include "base/marathon_news.hpp"
#include "marathon/core/documents.hpp"
#include "marathon/core/readiness.hpp"

namespace muster::marathon {

/// The state of one task according to Marathon's health and readiness checks.
///
/// A task keeps the checks of its own version, and its state changes only with a result for it. A
/// missing result changes nothing, with one exception. A failure in the grace period is normal for
/// a starting task, so a task whose only failures a new leader has lost is pending again.
class TaskChecks {
 public:
  struct Context : Readiness::Context {
    /// The checks of the task's version, or null if this watcher has not seen that version.
    const CheckSet* checks = nullptr;
    /// Whether other tasks of an unknown version have had results. Unset if there were none.
    std::optional<bool> version_has_results = {};
    bool is_first_response = false;  // for the task's app
  };

  explicit TaskChecks(TaskKey key);
  /// Continues from a result that another watcher published.
  explicit TaskChecks(const CheckedTask& published);

  void update(const AppTask& task, const Context& context);
  /// Combines health and readiness. Health::unchecked means that the task needs no result.
  CheckedTask result() const;
  /// The result of the health checks alone.
  Health health() const noexcept { return health_.health; }
  Readiness& readiness() noexcept { return readiness_; }

 private:
  /// How the task's health check results are used.
  enum class Results : std::uint8_t {
    undecided,  // the task has not started, and its version may not be readable yet
    required,   // Marathon runs a check, so the task waits for its first result
    optional,   // its checks are unknown, and it may be serving already
    ignored,    // Mesos runs all of its checks, and reports them sooner
  };

  Results choose_results(const AppTask& task, const Context& context) const;
  void update_health(const AppTask& task, Results results, const App& app);
  void set_health(Health health, std::int64_t since_ms, std::string cause = {});

  CheckedTask health_;  // of the health checks alone
  Readiness readiness_;
  Results results_ = Results::undecided;
  std::optional<std::size_t> check_count_;  // unset if the task's version is unknown
  std::size_t mesos_check_count_ = 0;
  std::int64_t staged_at_ = 0;
};

}  // namespace muster::marathon
