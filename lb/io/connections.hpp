#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include <prometheus/collectable.h>

#include "base/endpoint.hpp"
#include "base/time.hpp"
#include "lb/io/connections_traffic.hpp"
#include "lb/io/kernel/driver.hpp"

namespace muster::lb {

/// New connections to each backend of a Vip from one reading of a kernel to the next.
using NewConnections = std::map<Vip, std::map<Endpoint, std::uint64_t>>;

/// New connections since this process began to count. Nothing in it falls while it is there:
/// whoever computes a rate would take a fall for a new beginning.
struct ConnectionTotals {
  struct Count {
    std::uint64_t connections = 0;
    std::uint64_t grown = 0;  // in which reading it last did; 0: it never has
    bool shown = false;       // has a metric series of its own
    friend auto operator<=>(const Count&, const Count&) = default;
  };
  struct OfVip : Count {                 // also to backends that have left
    std::map<Endpoint, Count> backends;  // those that the kernel has
  };
  std::map<Vip, OfVip> vips;  // a snapshot omits those with neither traffic nor a metric series
  /// What was counted while there was no series left for it.
  std::uint64_t other_vips = 0;
  std::uint64_t other_backends = 0;
};

/// The slots of `state` that have counted anything; where a kernel counts by backend, each is one.
std::vector<SlotCount> counts_of(const KernelState& state);

/// What the slots of one namespace have counted from one reading to the next. Remembers only those
/// that have counted anything: a container knows few of the Vips. One thread at a time.
class ConnectionGrowth {
 public:
  /// A slot that more than `patience` readings in a row have missed was gone, and begins at 0.
  /// `removed` is the result of DriverReader::take_removed_counts(), called after `counts` were
  /// read.
  NewConnections update(std::vector<SlotCount> counts, std::uint8_t patience = 1,
                        std::vector<SlotCount> removed = {});

 private:
  struct Seen {
    SlotCount slot;
    std::uint8_t missed = 0;  // readings, which may have been torn
  };
  NewConnections settle_removed(std::vector<SlotCount> removed, std::vector<SlotCount>& counts);

  std::vector<Seen> seen_;  // by Vip, backend and index
};

/// Who has a metric series: whoever has traffic, up to a bound, and a few that have had none, so
/// that a small cluster shows all that it has.
class SeriesPlaces {
 public:
  using Count = ConnectionTotals::Count;
  /// Where all are taken, one unused for so many readings goes to somebody else: half an hour, or
  /// half a minute while somebody looks at the status page.
  static constexpr std::uint64_t kPatience = 60;

  SeriesPlaces(std::size_t most, std::size_t most_idle) noexcept
      : most_{most}, most_idle_{most_idle} {}

  void next_reading() noexcept;
  /// `count` is there, whether it has counted anything or not.
  void come(Count& count) noexcept;
  void leave(const Count& count);
  /// `count` is about to grow. `each` calls what it is given with every Count there is.
  template <class Each>
  void use(Count& count, const Each& each);

 private:
  bool is_unused(const Count& count) const noexcept;
  void take_unused(Count& count);

  std::size_t most_;
  std::size_t most_idle_;
  std::size_t shown_ = 0;
  std::size_t idle_ = 0;  // of those
  std::uint64_t reading_ = 1;
  bool searched_ = false;       // in this reading
  std::vector<Count*> unused_;  // found by that, the longest unused last
};

/// Adds up what the slots count, including the final values of `removed` slots. One thread at a
/// time.
class ConnectionCounter {
 public:
  /// The totals of up to this many removed VIPs are kept, because a VIP disappears for a moment
  /// while its only task is replaced.
  static constexpr std::size_t kMaxRemovedVips = 10'000;

  ConnectionCounter() noexcept;
  /// Leaves these VIPs out of all totals. Call it before begin().
  void ignore(std::set<Vip> vips) { ignored_ = std::move(vips); }
  /// The first reading: what was counted before this process is no news.
  std::shared_ptr<const ConnectionTotals> begin(const KernelState& state);
  /// With what add() was given: of Vips and backends that `state` has. The first is begin().
  std::shared_ptr<const ConnectionTotals> update(const KernelState& state,
                                                 std::vector<SlotCount> removed = {});
  /// The same of a kernel that has no Vips and backends but those of the last `state`, and newer.
  std::shared_ptr<const ConnectionTotals> update(std::vector<SlotCount> counts,
                                                 std::vector<SlotCount> removed = {});
  /// What was counted elsewhere.
  void add(const NewConnections& growth);
  /// Subtracts retransmitted SYNs from the growth that the next update() finds.
  void discount(const NewConnections& retransmissions);
  /// Vips whose connections were opened long ago have traffic, too.
  void note(const Traffic& traffic);
  bool knows(const Vip& vip) const { return totals_.vips.contains(vip); }
  /// Returns true if TCP connections were counted since the last call.
  bool take_tcp_activity() noexcept { return std::exchange(has_tcp_activity_, false); }
  std::shared_ptr<const ConnectionTotals> snapshot() const;

 private:
  void next_reading() noexcept;
  NewConnections without_retransmissions(NewConnections growth);
  void use_place(ConnectionTotals::OfVip& total);
  void keep(const KernelState& state);
  ConnectionTotals::OfVip& total_of(const Vip& vip);

  ConnectionGrowth growth_;
  NewConnections retransmissions_;
  std::set<Vip> ignored_;
  bool begun_ = false;
  bool has_tcp_activity_ = false;
  ConnectionTotals totals_;
  std::map<Vip, std::uint64_t> removed_vips_;
  SeriesPlaces vip_places_;
  SeriesPlaces backend_places_;
};

/// Shows the totals at scrape time, on any thread: one series for each Vip and for each backend of
/// one that has a place, and one of either kind for all that others have counted.
class ConnectionMetrics final : public prometheus::Collectable {
 public:
  static constexpr std::size_t kMaxSeries = 2000;
  static constexpr std::size_t kMaxBackendSeries = 10'000;
  /// Of these, that have been 0 since the start.
  static constexpr std::size_t kMaxIdleSeries = 200;
  static constexpr std::size_t kMaxIdleBackendSeries = 500;

  void show(std::shared_ptr<const ConnectionTotals> totals,
            std::shared_ptr<const std::map<Vip, std::string>> names);
  std::vector<prometheus::MetricFamily> Collect() const override;

  /// Sets a function that each Collect() calls, to request newer totals for the next one.
  void on_scrape(std::function<void()> callback) {
    const std::scoped_lock lock{mutex_};
    on_scrape_ = std::move(callback);
  }

  /// Reads the open connections and their bytes if the metrics are in use, and returns true if it
  /// did. Call it on the thread of `counter`, after updating the counter.
  bool read_traffic(ConnectionCounter& counter, DriverReader& driver);
  /// A backend refused a connection, or left it unanswered. Any thread.
  void note_failed(const Vip& vip);

  /// Whether somebody wanted to know in the last minutes; any thread.
  bool is_watched() const {
    return Clock::now() - looked_.load(std::memory_order_relaxed) < Duration{300'000};
  }
  void note_look() const { looked_.store(Clock::now(), std::memory_order_relaxed); }

 private:
  mutable std::atomic<TimePoint> looked_{TimePoint{}};
  mutable std::mutex mutex_;
  std::shared_ptr<const ConnectionTotals> totals_;
  std::shared_ptr<const std::map<Vip, std::string>> names_;
  std::shared_ptr<const Traffic> traffic_;
  std::map<Vip, std::uint64_t> failed_;
  std::function<void()> on_scrape_;
  TrafficReader reader_;  // the counter's thread's
};

}  // namespace muster::lb
