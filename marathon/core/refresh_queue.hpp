#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <string>

#include "base/time.hpp"

namespace muster::marathon {

/// Schedules app requests. An app is fetched immediately after an event, and with increasing
/// intervals while its events continue. If many apps are queued, one request for the app list
/// replaces them, which bounds requests and memory for any number of events.
class RefreshQueue {
 public:
  /// The list is fetched if more apps than this, and more than a tenth of all apps, are queued.
  static constexpr std::size_t kMaxApps = 20;
  static constexpr Duration kMinInterval{20};          // between requests for the same target
  static constexpr Duration kMaxInterval{1'000};       // for the list; a quarter for one app
  static constexpr Duration kMaxSlowInterval{10'000};  // for the list of a slow server

  struct Request {
    std::string app;  // empty for the app list
    TimePoint due;
  };

  void add(const std::string& app, TimePoint now);
  void add_all(TimePoint now);
  /// Sets the number of apps that Marathon has.
  void set_app_count(std::size_t apps) noexcept;
  /// Returns the request that is due first, if any.
  std::optional<Request> next() const;
  /// Removes a request from the queue. A later add() schedules another request.
  void start(const std::string& app, TimePoint now);
  /// Lengthens the list's interval so that a slow server spends little of its time on it.
  void record_list_duration(Duration time) noexcept;

 private:
  struct Entry {
    std::optional<TimePoint> due;
    std::optional<TimePoint> last_start;
    Duration interval = kMinInterval;
  };

  static void add(Entry& item, TimePoint now);
  static void start(Entry& item, TimePoint now, Duration window, Duration max_interval);

  std::map<std::string, Entry> apps_;
  std::size_t capacity_ = kMaxApps;
  std::size_t queued_ = 0;   // entries of apps_ that are due
  bool overflowed_ = false;  // the capacity was exceeded, so the list is fetched next
  Entry all_;
};

}  // namespace muster::marathon
