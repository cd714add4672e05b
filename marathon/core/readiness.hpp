#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <span>
#include <string>
#include <utility>

#include "base/time.hpp"
#include "marathon/core/documents.hpp"

namespace muster::marathon {

/// The outcomes of the latest deployments, from Marathon's events.
class DeploymentOutcomes {
 public:
  enum class Outcome : std::uint8_t { unknown, succeeded, canceled };

  void add(std::string deployment, Outcome outcome);
  Outcome find(const std::string& deployment) const;

 private:
  /// An outcome is needed only until the next response for its apps.
  static constexpr std::size_t kMaxEntries = 1000;

  std::deque<std::pair<std::string, Outcome>> entries_;  // newest first
};

/// Decides whether one task must wait for its readiness check.
///
/// Marathon runs these checks only during a deployment step. It sends no event for a passed check,
/// and discards all results when the step ends or is canceled. A result that disappears therefore
/// is ambiguous, and the outcome of the deployment decides. If that event was missed, the app's
/// tasks show whether the deployment has reached its goal.
///
/// A forced scaling overrides a deployment, whose tasks Marathon then never checks again. They
/// count as ready when the scaling has ended, unless their release has never been ready.
class Readiness {
 public:
  /// Added to the check's timeout, for Marathon to start the check and store the result.
  static constexpr Duration kResultMargin{5'000};

  enum class State : std::uint8_t {
    undecided,    // the task has not started, and no deployment has claimed it
    not_checked,  // it started outside a deployment, or has no readiness check
    waiting,
    canceled,  // its deployment was canceled while it waited, so it will not be checked again
    deployed,  // its deployment has reached its goal without a reported outcome
    passed,
  };
  struct Context {
    const App* app = nullptr;
    const DeploymentOutcomes* outcomes = nullptr;
    bool interrupted = false;  // the leader may have changed since the previous response
    TimePoint now{};
  };

  explicit Readiness(State state = State::undecided) : state_{state} {}

  /// Applies a response for the task's app. `timeout` is that of the task's readiness check.
  void update(const AppTask& task, std::optional<Duration> timeout, const Context& context);
  State state() const noexcept { return state_; }

  /// Passes the tasks that a later scaling has left unchecked. Call it with all tasks of an app,
  /// after update() for each.
  static void pass_overridden(const App& app,
                              std::span<const std::pair<const AppTask*, Readiness*>> tasks);

 private:
  void update_without_result(const AppTask& task, Duration timeout, const Context& context);
  bool has_current_config(const AppTask& task, const App& app) const noexcept;
  bool is_unready() const noexcept { return state_ == State::waiting || state_ == State::canceled; }

  State state_;
  std::string deployment_;  // in which the task waited; empty if another watcher saw that
  std::optional<Version> scaled_config_;  // set if a scaling launched the task
  bool had_result_ = false;
  std::optional<TimePoint> deadline_;  // for a missing result to appear
};

}  // namespace muster::marathon
