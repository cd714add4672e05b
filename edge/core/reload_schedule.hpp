#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "base/time.hpp"

namespace muster::edge {

/// Decides when HAProxy is reloaded, and how a reload ended. The states are idle, wanted and in
/// progress.
class ReloadSchedule {
 public:
  static constexpr Duration kDelay{1'000};  // batches changes into one reload
  /// The minimum time between reloads. Each one leaves a process behind until its connections
  /// close.
  static constexpr Duration kPause{5'000};
  static constexpr Duration kMaxPause{300'000};  // the pause doubles after each failure
  static constexpr Duration kTimeout{60'000};    // a large configuration loads in seconds

  struct Reload {
    std::string reason;
    std::uint64_t pid = 0;       // of the process to be replaced
    std::uint64_t failures = 0;  // the master's count before this reload
    TimePoint since{};
  };
  enum class Outcome : std::uint8_t { pending, succeeded, rejected, timed_out };

  /// Notes that a reload is needed. Returns true if it was not wanted before.
  bool want(TimePoint now);
  /// Withdraws the request, so that the next one waits for kDelay and for newer files again.
  void withdraw() noexcept { wanted_since_.reset(); }
  /// `files_as_of` is the time up to which the files contain all changes.
  bool is_due(TimePoint now, TimePoint files_as_of) const noexcept;
  bool is_paused(TimePoint now) const noexcept { return now < earliest_; }

  void begin(Reload reload) { current_ = std::move(reload); }
  const std::optional<Reload>& in_progress() const noexcept { return current_; }
  /// Returns true while a reload in progress explains why HAProxy does not respond.
  bool excuses_silence(TimePoint now) const noexcept;
  /// Derives the current reload's outcome from the responding PID and the master's failure count.
  Outcome outcome(std::uint64_t pid, std::optional<std::uint64_t> failures, TimePoint now) const;
  /// Ends the reload, or the attempt to begin one.
  void end(bool succeeded, TimePoint now);
  /// Ends the backoff, because the cause of the failures was removed.
  void reset_backoff(TimePoint now);
  /// Lets the next reload skip the pause, because it ends an outage.
  void skip_pause() noexcept { earliest_ = {}; }

 private:
  std::optional<TimePoint> wanted_since_;
  std::optional<Reload> current_;
  TimePoint earliest_{};
  Duration pause_ = kPause;
};

}  // namespace muster::edge
