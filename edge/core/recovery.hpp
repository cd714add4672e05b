#pragma once

// Decides how to recover from a failed reload or start. Validation runs again first, because the
// node may have changed. If that finds no cause, the files return to the last known good
// configuration, and CulpritSearch tries the untested items in batches.

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>

#include "base/time.hpp"
#include "edge/core/culprit_search.hpp"

namespace muster::edge {

class Recovery {
 public:
  static constexpr Duration kStartTimeout{5'000};
  static constexpr Duration kStartTimeoutPerBackend{2};  // several times HAProxy's CPU time for one
  /// After this many failed starts, even the items that HAProxy has loaded before are suspects.
  static constexpr unsigned kMaxFailedStarts = 3;

  using ItemTest = std::function<bool(const ConfigItem&)>;

  /// Records the contents of the next write.
  void record_written(ConfigItems items);
  /// Records the written items as the last known good configuration, except for the sections that
  /// the process does not have.
  void record_loaded(const ItemTest& is_running);
  /// Returns true if record_loaded() was called for the current files and process.
  bool is_loaded_current() const noexcept { return loaded_current_; }
  void record_new_process() noexcept { loaded_current_ = false; }

  /// Notes that validation has changed the configuration, which may have removed a failure's cause.
  void record_exclusion() noexcept;
  void record_failed_reload() { failure_ = Failure{}; }
  /// Returns true if the excluded items have changed.
  bool record_successful_reload();

  struct StartObservation {
    bool running = false;    // HAProxy responds, or at least has its socket
    bool attempted = false;  // the service manager has started HAProxy with the current files
    std::size_t backends = 0;
  };
  /// Returns true if a start has failed, and records that failure.
  bool watch_start(const StartObservation& observation, TimePoint now);

  bool has_failure() const noexcept { return failure_.has_value(); }
  struct Resolution {
    bool retry = false;        // the configuration has changed, so a backoff is unnecessary
    std::size_t withheld = 0;  // the number of items that are now excluded
  };
  /// Ends has_failure(). Call it after validation. `is_running` returns whether the running process
  /// has an item, and for a file, whether any process has loaded this version.
  Resolution resolve(const ItemTest& is_running);
  /// Releases the next batch of withheld items, if the last one has loaded or nothing is pending.
  /// Returns true if the excluded items have changed.
  bool release_next(bool settled);

  const CulpritSearch& search() const noexcept { return search_; }
  /// Notes that the files in edge.d have changed, which may have been the actual cause.
  /// A new text must load before the next batch, or it would be a suspect too. A referenced file
  /// is never a suspect, and may change too often for the search to wait for it.
  void record_changed_files(bool has_new_text);

 private:
  struct Failure {
    bool at_start = false;
    bool explained = false;  // validation has excluded something since
  };

  ConfigItems untested_items(bool at_start, const ItemTest& is_running) const;

  ConfigItems written_;
  std::optional<ConfigItems> loaded_;  // unset until HAProxy has run this daemon's files
  bool loaded_current_ = false;
  std::optional<Failure> failure_;
  CulpritSearch search_;
  bool batch_loaded_ = false;  // a reload has succeeded since the search last changed the files
  std::optional<TimePoint> start_seen_;
  unsigned failed_starts_ = 0;
};

}  // namespace muster::edge
