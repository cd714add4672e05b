#pragma once

// Private to balancer.cpp.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include <boost/asio/steady_timer.hpp>

#include "base/io/background_job.hpp"
#include "base/io/named_pool.hpp"
#include "lb/core/burst_buffer.hpp"
#include "lb/io/balancer.hpp"
#include "lb/io/counter_reader.hpp"
#include "lb/io/driver_handover.hpp"
#include "lb/io/forward_rules.hpp"
#include "lb/io/health_monitor.hpp"
#include "lb/io/kernel.hpp"
#include "lb/io/kernel/limits.hpp"
#include "lb/io/netns/namespaces.hpp"

namespace muster::lb {

class Balancer::Impl : public std::enable_shared_from_this<Balancer::Impl> {
 public:
  Impl(asio::any_io_executor control, DriverOpener open_driver, const BalancerOptions& options,
       prometheus::Registry& registry);
  ~Impl() {
    counters_->metrics()->on_scrape({});  // it may outlive the control executor
    worker_.join();
  }

 private:
  friend class Balancer;
  class Host;

  /// Starts a read of the connection counts, unless they are recent.
  void request_counters();
  std::vector<VipStatus> statuses_of(const std::vector<Vip>& vips);
  std::optional<ReturnMode> return_mode(const VipStatus& planned) const;
  void describe_balancing(VipStatus& status, bool may_ask_kernel);
  Result<void> take_over();
  void apply(const ClusterDelta& delta);
  void flush_burst();
  void flush_burst_at(TimePoint deadline);
  /// Applies the delta without buffering it. `arrived` is the time of its oldest change.
  void program(const ClusterDelta& delta, TimePoint arrived);
  asio::awaitable<void> run();
  bool slice_passed(TimePoint since) const { return Clock::now() - since >= kSlice; }
  void open_namespaces(const DriverConfig& config);
  Result<DriverConfig> driver_config();
  bool is_declared(const Vip& vip, const Endpoint& backend) const;
  Result<void> open(const DriverConfig& config);
  void follow(const ClusterDelta& delta);
  void doubt_saved_state();
  void log_table_problems();
  void work(TimePoint since);
  void work_later();
  void settle();
  /// The backends that take connections of `vips` may be others now.
  void reselect(const std::vector<Vip>& vips, TimePoint now);
  bool advance(TimePoint now);
  void note_node(std::set<IpAddress> addresses);
  void remove_previous_driver();
  void export_state();
  bool is_probe(const Vip& vip) const {
    return reserved_.contains(vip) && !shared_.table.is_declared(vip);
  }
  /// Returns the numbers of VIPs and backends in the kernel, without the self-test's.
  std::pair<std::uint64_t, std::uint64_t> count_applied() const;
  asio::awaitable<void> watch();
  asio::awaitable<void> watch_unanswered();
  asio::awaitable<void> tick();
  void on_tick();
  TimePoint next_due() const;

  asio::any_io_executor control_;
  Shared shared_;
  prometheus::Registry& registry_;
  LimitWatch limits_;
  DriverOpener open_driver_;
  Capabilities capabilities_;
  std::set<IpAddress> node_;  // this node's addresses
  std::set<Vip> reserved_;    // for the self-test

  BurstBuffer burst_;  // newer than the entries of waiting_ for the same VIPs
  asio::steady_timer burst_timer_;
  std::deque<ClusterDelta> waiting_;  // parts of deltas, in order
  std::size_t waiting_changes_ = 0;
  bool work_posted_ = false;
  bool defers_tables_ = false;             // the kernel has none, and saved VIPs may follow
  std::optional<TimePoint> change_began_;  // first change not in the kernel yet
  bool has_programmed_state_ = false;

  bool is_unconfirmed_ = false;  // from restore() until confirm()
  std::function<void()> settled_listener_;
  std::map<Vip, ReturnMode> return_modes_;
  bool counters_wanted_ = false;
  asio::steady_timer wake_;
  std::shared_ptr<HealthMonitor> health_monitor_;

  NamedPool worker_{"balancer"};  // joined before what its work uses is gone
  std::shared_ptr<Kernel> host_;  // the node's own
  std::shared_ptr<CounterReader> counters_;
  std::shared_ptr<Namespaces> namespaces_;  // null: no folders are named
  std::unique_ptr<ForwardRules> forward_rules_;
  std::optional<DriverHandover> handover_;  // set once the host's driver is open
};

/// The node's own namespace: what it does beside what every kernel does.
class Balancer::Impl::Host final : public Kernel {
 public:
  explicit Host(Impl& owner) : Kernel{owner.shared_, owner.worker_, {}}, owner_{owner} {}

 private:
  void work() override { owner_.work(Clock::now()); }
  void wake() override { owner_.wake_.cancel(); }
  void on_sources(RouteSources& sources) override;
  void on_settled() override;
  void read_beside(ReadResult& result) override;
  void on_known_late() override;
  void on_read(ReadResult& result) override;
  void on_compared() override;
  void on_counts_due() override { owner_.counters_->refresh(); }
  void at_rest(TimePoint now) override;

  Impl& owner_;
  /// By which the cluster has known this node last: an agent that is away for a while comes back.
  std::optional<IpAddress> known_v4_;
  std::optional<IpAddress> known_v6_;
};

}  // namespace muster::lb
