#include "marathon/core/readiness.hpp"

namespace muster::marathon {

bool Readiness::update(const AppTask& task, const App& app, const Context& context) {
  // A new leader repeats the checks, which must not remove a task that has passed.
  if (task.ready.value_or(false)) state_ = State::passed;
  if (state_ == State::passed) return false;
  if (app.deploying && task.ready.has_value()) {
    // The deployment step cannot end while older tasks run. If the result disappears before then, a
    // new leader has lost it and will repeat the check.
    state_ = context.has_older_tasks ? State::awaiting_result : State::result_optional;
    replaces_tasks_ = context.has_older_tasks;
    deadline_.reset();
    return true;
  }
  if (state_ == State::awaiting_result && awaits_first_result(task, app, context)) return true;
  if (task.started) state_ = State::result_optional;
  return false;
}

bool Readiness::awaits_first_result(const AppTask& task, const App& app, const Context& context) {
  const bool is_checked =
      app.deploying && app.readiness_timeout && task.version >= app.config_version;
  if (!is_checked || !context.is_new) return false;
  if (!task.started) return true;
  if (!deadline_) {
    deadline_ = context.now + *app.readiness_timeout + kResultMargin;
    replaces_tasks_ = replaces_tasks_ || context.has_older_tasks;
  }
  // Once Marathon has killed all older tasks, it considers their replacements ready.
  return context.now < *deadline_ && (!replaces_tasks_ || context.has_older_tasks);
}

}  // namespace muster::marathon
