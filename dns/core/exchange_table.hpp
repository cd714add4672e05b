#pragma once

#include <bitset>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <boost/unordered/unordered_flat_map.hpp>

#include "base/slab.hpp"
#include "base/time.hpp"
#include "dns/core/message_writer.hpp"
#include "dns/core/ordered_attempt.hpp"

namespace muster::dns {

/// One forwarded query, from its first send until its response, and the clients that wait for it.
/// A "place" is an index into `order`.
struct Exchange {
  using Id = std::uint64_t;
  /// Includes the retransmissions to equivalent upstreams.
  static constexpr unsigned kMaxAttempts = 6;

  struct Waiter {
    std::uint64_t client;
    std::uint16_t id;
    std::uint16_t limit;  // the largest response, in bytes
    OptContent opt;
    std::vector<std::byte> question;  // only if its letter case differs from that of `query`
  };

  Id id = 0;
  std::string key;
  std::vector<std::byte> query;
  std::size_t question_end = 0;    // an offset into `query`
  std::vector<std::size_t> order;  // upstreams, the best first
  std::vector<TimePoint> sent_at;  // by place: the time of the last send
  // By place:
  std::bitset<kMaxAttempts> bare;         // received a copy without OPT
  std::bitset<kMaxAttempts> refused_opt;  // rejected the copy with OPT
  std::bitset<kMaxAttempts> added_opt;    // received a copy with OPT after a truncated response
  std::bitset<kMaxAttempts> refused;      // responded with REFUSED
  std::bitset<kMaxAttempts> asked_over_tcp;
  bool ordered = false;
  OrderedAttempt current;  // if `ordered`: the wait for order[attempts - 1]
  unsigned retransmissions = 0;
  std::size_t skipped = 0;  // if `ordered`: the number of upstreams before the one that responded
  unsigned attempts = 0;
  unsigned outstanding = 0;
  TimePoint started;
  TimePoint deadline;
  TimePoint next_step;
  TimePoint stale_at = TimePoint::max();     // when the waiters receive an expired cache entry
  TimePoint wake;                            // the earlier of these two
  bool over_tcp = false;                     // a TCP retry is running
  std::optional<std::size_t> tcp_failed_at;  // a place; set while waiting for `opt_retry_until`
  TimePoint opt_retry_until;                 // the timeout of the copy in `added_opt`
  bool asked_anew = false;                   // repeated after a lost connection
  bool given_up = false;                     // ended by muster, so the failure is not cached
  bool truncated_has_answer = false;         // `truncated` can be relayed if TCP fails
  std::vector<std::byte> truncated;          // the best truncated UDP response
  std::vector<std::byte> refusal;            // the first error, used if all upstreams fail
  std::vector<Waiter> waiters;
};

/// The exchanges in flight, indexed by ID, cache key, age and wake time. Their memory is reused, so
/// a steady flow of queries allocates nothing.
class ExchangeTable {
 public:
  /// The caller must stay within this limit.
  static constexpr std::size_t kMaxExchanges = 4096;
  static constexpr std::size_t kMaxTimers = 16 * kMaxExchanges;
  /// The number of unused exchanges that keep their memory.
  static constexpr std::size_t kMaxIdle = 512;

  std::size_t size() const noexcept { return exchanges_.size(); }
  bool empty() const noexcept { return exchanges_.empty(); }
  std::size_t waiter_count() const noexcept { return waiter_count_; }

  /// Returns null if the exchange has ended.
  Exchange* find(Exchange::Id id) noexcept { return exchanges_.find(id); }
  Exchange* find_by_key(std::string_view key);
  /// The table must not be empty.
  Exchange& oldest();

  /// No other exchange may have this key.
  Exchange& open(std::string_view key);
  void add_waiter(Exchange& exchange, Exchange::Waiter&& waiter);
  void remove_waiters(Exchange& exchange);
  void close(Exchange& exchange);

  /// Replaces the time of the exchange's next step. A time after its deadline means the deadline.
  void set_wake(Exchange& exchange, TimePoint wake);
  /// Returns an exchange whose wake time has come, once per set_wake(), or null if there is none.
  Exchange* take_due(TimePoint now);
  /// May be too early, but is never too late.
  std::optional<TimePoint> next_wake() const;

 private:
  using Timer = std::pair<TimePoint, Exchange::Id>;

  /// Returns null if the timer's exchange has ended or has another wake time.
  Exchange* owner_of(const Timer& timer) noexcept;

  Slab<Exchange> exchanges_{kMaxIdle};
  std::size_t waiter_count_ = 0;
  boost::unordered_flat_map<std::string_view, Exchange::Id> by_key_;  // views of Exchange::key
  // Outdated entries stay in these two until they reach the front or there are kMaxTimers, which is
  // cheaper than removing each.
  std::vector<Timer> timers_;        // a min-heap
  std::deque<Exchange::Id> by_age_;  // the oldest first
};

}  // namespace muster::dns
