#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/steady_timer.hpp>

#include "base/result.hpp"
#include "base/rng.hpp"
#include "base/time.hpp"

namespace prometheus {
class Gauge;
class Registry;
}  // namespace prometheus

namespace muster::daemon {

/// Has the state written soon after it changed. A save writes all there is, so the larger the state
/// and the more often it changes, the longer the next save waits. Only one is ever under way: while
/// the disk is slow, or hangs, what changes waits, and costs no memory. Control executor only.
class Saver {
 public:
  struct Save {
    /// Takes references to a slice of what is to be written; true: that was the last.
    std::function<bool()> collect;
    /// Blocks on the disk, in its thread; keeps alive all that it uses. Returns the octets written.
    std::function<Result<std::size_t>()> write;
    /// The save omits data that is written only at shutdown, so a final save must follow.
    bool is_partial = false;
  };
  using Begin = std::function<Save(bool is_final)>;
  /// Whether all is there that a save would take. The last one does not ask.
  using Ready = std::function<bool()>;
  using OnError = std::function<void(const ErrorCode&)>;

  /// What could not be saved is tried again so much later, whether or not more has changed.
  static constexpr Duration kRetry{30'000};
  /// A disk that takes longer for a save hangs.
  static constexpr Duration kSlow{30'000};
  /// The pause after a save, to which up to 50% of jitter is added. It limits writes to 80 kB per
  /// second on average, or 7 GB per day, unless the saved state would be over five minutes old.
  static constexpr Duration rest_after(std::size_t bytes) {
    return Duration{std::min<std::size_t>(bytes / 100, 200'000)};
  }

  /// `disk` runs one thing at a time, in order. `delay`: a burst of changes costs one save. `seed`:
  /// nodes that learn of a change together do not all write in the same moment.
  Saver(boost::asio::any_io_executor control, boost::asio::any_io_executor disk, Duration delay,
        std::uint64_t seed, prometheus::Registry&, Begin, Ready, OnError);

  void changed();
  /// Why the last try failed; empty: it did not.
  const std::string& error() const noexcept { return error_; }
  /// The disk has not answered for long.
  bool hangs(TimePoint now) const noexcept { return writing_ && now - writing_since_ > kSlow; }
  /// Until cancelled; what has changed by then is saved once more, behind what is under way.
  boost::asio::awaitable<void> run();

 private:
  void write(Save);
  void written(const Result<std::size_t>&);
  Duration wait();

  boost::asio::any_io_executor control_;
  boost::asio::any_io_executor disk_;
  Duration delay_;
  Rng rng_;
  prometheus::Gauge& waiting_since_;
  Begin begin_;
  Ready ready_;
  OnError on_error_;
  boost::asio::steady_timer timer_;
  TimePoint rested_at_{};    // the disk has had its rest
  double begun_ = 0;         // Unix time of the last save's begin
  bool changed_ = false;     // since the last save began
  bool is_partial_ = false;  // the last save omitted data
  bool writing_ = false;
  TimePoint writing_since_{};
  std::string error_;  // of the last one
};

}  // namespace muster::daemon
