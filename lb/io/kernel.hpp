#pragma once

// Private to the balancer.

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/thread_pool.hpp>

#include "base/exponential_delay.hpp"
#include "base/io/background_job.hpp"
#include "base/io/log_once.hpp"
#include "lb/core/read_scheduler.hpp"
#include "lb/core/vip_table.hpp"
#include "lb/io/balancer.hpp"
#include "lb/io/balancer_metrics.hpp"
#include "lb/io/connections.hpp"
#include "lb/io/kernel/limits.hpp"
#include "lb/io/programmer.hpp"

namespace muster::lb {

namespace asio = boost::asio;

inline constexpr Duration kFirstBackoff{100};
/// How long Balancer::apply() and each following step may hold the control thread. A running step
/// can exceed this by about 2 ms.
inline constexpr Duration kSlice{3};

/// What all kernels of a Balancer have in common: what is wanted, and who hears of trouble.
struct Shared {
  asio::any_io_executor control;
  BalancerOptions options;
  BalancerMetrics metrics;
  VipTable table;
  LogOnce log = {};
  bool complete = false;  // the cluster's first whole state has come
  std::optional<Prefix> range_v4 = {};
  std::optional<Prefix> range_v6 = {};
};

/// One kernel's tables and routes, brought to what the shared VipTable says and kept so: reading,
/// comparing, backing off, routes, what follows a change. The node's own network namespace is one,
/// each namespace that is served beside it another. Control thread only.
class Kernel : public std::enable_shared_from_this<Kernel> {
 public:
  struct Traits {
    std::string name = {};  // in messages; empty: the node's own
    std::size_t step_commands = Programmer::kStepCommands;
    /// Its table is rebuilt in steps rather than replaced in one long one.
    bool in_steps = false;
    /// So many comparisons in a row are left at the driver's word that nobody else has changed
    /// anything. Then it is read all the same: with it go counts of what is there no more.
    std::size_t trusts = 10;
    /// Who changes what is ours again and again waits longer and longer: it is not to be trusted.
    bool tires = false;
  };
  enum class Turn : std::uint8_t { blocked, more, idle };

  /// `worker` has one thread, and is joined before this is destroyed.
  Kernel(Shared& shared, asio::thread_pool& worker, Traits traits);
  Kernel(const Kernel&) = delete;
  Kernel& operator=(const Kernel&) = delete;
  virtual ~Kernel() = default;

  /// Must precede the first read.
  void attach(OpenedDriver opened);
  Driver& driver() noexcept { return *opened_.driver; }
  /// Only the worker may call the reader's functions.
  DriverReader& reader() noexcept { return *opened_.reader; }
  bool is_host_kernel() const noexcept { return opened_.host.has_value(); }
  /// Becomes readable when take_unanswered() has a result. It is -1 without outlier detection.
  int unanswered_fd() const noexcept;
  Programmer& programmer() noexcept { return programmer_; }
  const Programmer& programmer() const noexcept { return programmer_; }
  const std::string& name() const noexcept { return traits_.name; }

  /// The first read of all. None: it takes longer than `patience`. Then all else goes on, what is
  /// in the kernel serves as it is, and changes wait for the end of that read.
  std::optional<Result<KernelState>> read_first(Duration patience);
  /// Takes over what the first read brought.
  void begin(KernelState state);

  /// Does a bounded part of what there is to do.
  Turn step();
  /// After the last step: whether all that is wanted is in the kernel, and then what comes next.
  bool may_settle() const noexcept { return !reads_.blocks_writes() && programmer_.serving(); }
  void settle();
  /// Does what is due.
  void tick(TimePoint now);
  TimePoint next_due(TimePoint now) const;

  /// Returns the driver's failed connections, after it has counted them for least_connections.
  std::vector<Unanswered> take_unanswered();

  /// Schedules a comparison after another process has changed muster's state. An unconfirmed change
  /// is reported only if that comparison finds a difference.
  void foreign_change(bool is_unconfirmed);
  /// Routes, and what else goes by addresses, are looked at again in a moment.
  void addresses_changed();
  /// Reads at once, or after a while if it is not the first time.
  void read_later();
  void start_read(ReadScheduler::Trigger trigger);
  void find_sources();
  /// The same where others may have come to know this node by another address: routes follow.
  void renew_sources();
  /// Nothing is done any more; the driver is the caller's, once the worker is done with it.
  OpenedDriver retire();
  bool has_driver() const noexcept { return opened_.driver != nullptr; }

  bool serving() const noexcept { return programmer_.serving(); }
  bool healthy() const { return holds_all() && route_error_.empty(); }
  std::string last_error() const;
  void keep_error(std::string error) { last_error_ = std::move(error); }
  TimePoint last_reconcile() const noexcept { return reads_.last_comparison(); }
  const RouteSources& sources() const noexcept { return sources_; }
  bool routes_published() const noexcept { return routes_published_; }

 protected:
  /// What a read on the worker brings back.
  struct ReadResult {
    bool untouched = false;  // nobody else has written since the last time:
                             // there is no `state`
    Duration took{};
    Result<KernelState> state = KernelState{};
    std::shared_ptr<const ConnectionTotals> totals = {};
    std::vector<Limit> limits = {};
  };

  virtual void work() = 0;  // there is something to step()
  virtual void wake() = 0;  // next_due() may be sooner
  /// They were looked for; others may be said instead.
  virtual void on_sources(RouteSources&) {}
  virtual void on_settled() {}
  virtual void read_beside(ReadResult&) {}  // on the worker
  virtual void on_known_late() {}           // read_first() gave up, and now it is read
  virtual void on_read(ReadResult&) {}
  virtual void on_compared() {}
  /// Changing weights have replaced many slots, whose final counts wait in a limited table.
  virtual void on_counts_due() {}
  virtual void at_rest(TimePoint) {}  // nothing is being read, nor has to be

 private:
  struct FirstRead;
  struct Flushed {
    Result<std::size_t> udp = std::size_t{0};
    Result<std::size_t> clients = std::size_t{0};
  };

  bool holds_all() const { return programmer_.knows_kernel() && programmer_.quarantined() == 0; }
  std::string line(const std::string& what) const;
  void error(const std::string& kind) { shared_.metrics.error(kind_prefix() + kind); }
  std::string kind_prefix() const { return traits_.name.empty() ? "" : "namespace_"; }
  void failed();
  void publish_routes();
  std::string why_refused(const ErrorCode& error) const;
  std::string why_unreachable() const;
  void flush();
  bool is_in_vip_range(const Vip& vip) const;
  void flush_untranslated_tcp();
  void flushed(const Flushed& result, const Programmer::Stale& stale,
               std::chrono::nanoseconds cpu_time);
  static ReadResult read(DriverReader& reader);
  void post_read();
  static void bring_back(std::shared_ptr<Kernel> kernel, ReadResult read);
  void finish_read(ReadResult result);
  void read_failed(const ErrorCode& cause);
  void adopt(KernelState state);
  void compared();
  void report_foreign_change();
  void start_sample();
  void finish_sample(const Result<ConnectionSamples>& samples, std::chrono::nanoseconds cpu_time);

  Shared& shared_;
  asio::thread_pool& worker_;
  OpenedDriver opened_;
  Traits traits_;
  Programmer programmer_;
  RouteSources found_sources_;  // before on_sources()
  RouteSources sources_;
  std::string last_error_;
  std::string route_error_;  // why Vips cannot be reached from here; empty: they can
  bool routes_published_ = false;

  ReadScheduler reads_;
  /// A route is refused while its source address is missing or still in duplicate address
  /// detection.
  ExponentialDelay route_backoff_{Duration{250}, Duration{4'000}};
  std::optional<TimePoint> routes_due_;  // again, and whose addresses they are from
  TimePoint routes_not_before_{};        // however often addresses change
  BackgroundJob flush_job_{shared_.control};
  BackgroundJob tcp_flush_job_{shared_.control};
  bool tcp_flush_wanted_ = false;
  bool rules_were_missing_ = false;     // so connections to VIPs may have begun without translation
  std::optional<TimePoint> flush_due_;  // the end of the pause after a flush
  std::optional<TimePoint> sample_due_;  // unset during a sample, and without least_connections
  BackgroundJob sample_job_{shared_.control};
  TimePoint last_sample_{};
  std::size_t reweighed_slots_ = 0;  // since on_counts_due()
};

}  // namespace muster::lb
