#pragma once

#include <cstdint>
#include <optional>

#include "base/time.hpp"
#include "marathon/core/documents.hpp"

namespace muster::marathon {

/// Decides whether one task must wait for its readiness check.
///
/// Marathon runs these checks only during a deployment, and discards the results when the
/// deployment step ends. A missing result therefore means either "not checked yet" or "ready". A
/// new task waits for a missing result only until its first check must have completed.
class Readiness {
 public:
  /// Added to the check's timeout, for Marathon to start the check and store the result.
  static constexpr Duration kResultMargin{5'000};

  struct Context {
    bool is_new = false;           // the task started under the current Marathon leader
    bool has_older_tasks = false;  // the app has tasks of an earlier configuration
    TimePoint now{};
  };

  /// Applies a response for the task's app. Returns true if the task must wait.
  bool update(const AppTask&, const App&, const Context&);

 private:
  enum class State : std::uint8_t { awaiting_result, result_optional, passed };

  bool awaits_first_result(const AppTask&, const App&, const Context&);

  State state_ = State::awaiting_result;
  bool replaces_tasks_ = false;        // older tasks existed when this task started
  std::optional<TimePoint> deadline_;  // for the first result; set once the task runs
};

}  // namespace muster::marathon
