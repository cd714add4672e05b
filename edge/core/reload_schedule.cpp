#include "edge/core/reload_schedule.hpp"

#include <algorithm>

namespace muster::edge {

bool ReloadSchedule::want(TimePoint now) {
  if (wanted_since_) return false;
  wanted_since_ = now;
  return true;
}

bool ReloadSchedule::is_due(TimePoint now, TimePoint files_as_of) const noexcept {
  return wanted_since_ && !current_ && now - *wanted_since_ >= kDelay && !is_paused(now) &&
         files_as_of >= *wanted_since_;
}

bool ReloadSchedule::excuses_silence(TimePoint now) const noexcept {
  return current_ && now - current_->since < kTimeout;
}

ReloadSchedule::Outcome ReloadSchedule::outcome(std::uint64_t pid,
                                                std::optional<std::uint64_t> failures,
                                                TimePoint now) const {
  if (pid != current_->pid) return Outcome::succeeded;
  if (failures && *failures > current_->failures) return Outcome::rejected;
  return excuses_silence(now) ? Outcome::pending : Outcome::timed_out;
}

void ReloadSchedule::end(bool succeeded, TimePoint now) {
  current_.reset();
  withdraw();
  pause_ = succeeded ? kPause : std::min(pause_ * 2, kMaxPause);
  earliest_ = now + pause_;
}

void ReloadSchedule::reset_backoff(TimePoint now) {
  pause_ = kPause;
  earliest_ = std::min(earliest_, now + kPause);
}

}  // namespace muster::edge
