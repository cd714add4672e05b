#pragma once

// Waiting until a list has changed, as Consul's blocking queries do: `?index=N&wait=60s`.
//
// Each list, with its filters, has an index, which every answer names. Whoever asks with the index
// that it has waits until there is another one.
//
// - No part of the daemon has to say which list a change is of. While somebody waits, a few numbers
//   are looked at (`pulse`) ten times a second. When they have moved, the list is made anew, and
//   its content is compared by a hash.
// - Lists are rebuilt one at a time, in the order in which they became outdated. A token bucket
//   limits the CPU time. Clients that wait for the same list share the result.
// - An index that is not the present one is answered at once: it may be of an earlier start, of
//   another node, or forgotten. Indexes begin with the time, so they go backwards only where a
//   clock does.

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/thread_pool.hpp>

#include "base/time.hpp"
#include "metrics/http_server.hpp"

namespace muster::daemon {

/// What a `wait` says: "60s", "5m", "1m30s", "500ms", or a number of seconds; up to kMaxWait. None:
/// it says no time.
std::optional<Duration> parse_wait(std::string_view text);
inline constexpr Duration kMaxWait{600'000};
inline constexpr Duration kDefaultWait{300'000};

/// Control thread only, but for what the answers do.
class WatchedLists : public std::enable_shared_from_this<WatchedLists> {
 public:
  /// Remembered; of others the next answer has a new index.
  static constexpr std::size_t kMaxLists = 1'000;

  /// Makes a list of what there is now.
  using Make = std::function<metrics::Work()>;
  /// `pulse` moves, if not with every change, then with nearly every one: a look every few seconds
  /// finds the rest. `pool` has to be joined before this ends.
  WatchedLists(boost::asio::thread_pool& pool, std::function<std::uint64_t()> pulse);

  /// What `make` gives, with its index in the header Muster-Index; at once, or after a change if
  /// the request says so.
  metrics::Work answer(const metrics::HttpRequest& request, Make make);

 private:
  struct List {
    std::uint64_t content = 0;  // a hash
    std::uint64_t index = 0;
    TimePoint used{};
    std::uint64_t pulse = 0;  // when it was last made for somebody that waits
    TimePoint made{};
    std::weak_ptr<const metrics::HttpResponse> body;
  };
  struct Waiter;

  metrics::Work with_index(std::string list, metrics::Work work);
  boost::asio::awaitable<metrics::Work> wait(std::string list, std::uint64_t index, TimePoint until,
                                             Make make);
  std::optional<metrics::Work> find_current(const std::string& list, std::uint64_t index,
                                            bool late);
  boost::asio::awaitable<metrics::Work> rebuild(std::string list, std::uint64_t index, bool late,
                                                Make make);
  void charge(std::chrono::nanoseconds cpu_time);
  std::uint64_t note(const std::string& list, metrics::HttpResponse& response);
  std::uint64_t index_of(const std::string& list) const;

  boost::asio::thread_pool& pool_;
  std::function<std::uint64_t()> pulse_;
  std::deque<Waiter*> queue_;        // waiters whose list is outdated
  const Waiter* builder_ = nullptr;  // the waiter whose list is being rebuilt
  TimePoint next_rebuild_{};         // in the future while the CPU budget is exhausted
  std::size_t waiters_ = 0;
  std::shared_ptr<const metrics::HttpResponse> last_;  // made, for others that wait for it

  mutable std::mutex mutex_;
  std::map<std::string, List> lists_;  // guarded by mutex_
  std::uint64_t last_index_ = 0;       // likewise
};

}  // namespace muster::daemon
