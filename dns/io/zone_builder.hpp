#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/steady_timer.hpp>

#include "base/cluster_delta.hpp"
#include "base/io/cluster_parts.hpp"
#include "base/io/log_once.hpp"
#include "base/io/snapshot.hpp"
#include "base/time.hpp"
#include "dns/core/catalog.hpp"
#include "dns/core/zone_snapshot.hpp"
#include "metrics/instruments.hpp"

namespace muster::dns {

/// Turns what changed in the cluster into snapshots of the zones, and shows them in its cell.
///
/// A small delta at once or with the next batch; a large one in steps on the builder's executor,
/// one at a time, with nothing else of this object's beside it. All calls on the control thread.
class ZoneBuilder {
 public:
  /// Some milliseconds, and fewer than a slice of a master's whole state has: those are built
  /// beside the control thread, several slices at once.
  static constexpr std::size_t kInlineChanges = 64;
  static constexpr std::size_t kInlineVips = 512;  // and so many of those, which have few names
  static constexpr Duration kBatch{10};

  /// `changed`: another snapshot is shown now. `built`: a large change is worked off, and the
  /// snapshot before it may be as large as the one now: time for reap(). Both on the control
  /// thread.
  ZoneBuilder(boost::asio::any_io_executor control, boost::asio::any_io_executor builder,
              CatalogOptions, prometheus::Registry&, std::function<void()> changed,
              std::function<void()> built);
  ~ZoneBuilder();
  ZoneBuilder(const ZoneBuilder&) = delete;
  ZoneBuilder& operator=(const ZoneBuilder&) = delete;

  /// See Server::apply() and Server::begin().
  void apply(const ClusterDelta&);
  void begin(std::shared_ptr<ClusterParts> parts);
  /// Shows what an earlier run has left, until the first complete state has been built. Before
  /// anything is applied.
  void show_kept(std::shared_ptr<const ZoneSnapshot> names);
  /// The workers have let go of what is not shown any more. The builder frees it.
  void reap();
  /// Calls `done` once what was applied before is whole, perhaps at once. From then on somebody
  /// asks: steps are short.
  void when_whole(std::function<void()> done);
  /// Waits for a step that runs: some 100 ms. Nothing happens after. Idempotent.
  void stop();

  /// Where the workers read.
  SnapshotCell<ZoneSnapshot>& cell() noexcept { return cell_; }

  /// As shown last.
  const std::shared_ptr<const ZoneSnapshot>& snapshot() const noexcept { return snapshot_; }
  std::size_t names() const noexcept { return shown_names_; }
  std::size_t records() const noexcept { return shown_records_; }
  const Suffixes& suffixes() const { return catalog_.suffixes(); }

 private:
  /// Who runs a step holds it, and stop() closes it.
  struct Gate {
    std::mutex mutex;
    bool closed = false;  // written by the control thread only
  };

  void flush();
  void show_staged();
  void flush_at(TimePoint due);
  void build_next();
  TimePoint rested_at() const;
  TimePoint rested_after_show() const;
  void show_when_rested();
  void post_step();
  std::size_t step();
  void stage_parts();
  void step_done(std::size_t left);
  void show(bool complete);
  void note_shown();
  std::uint32_t serial_now() const;
  void renew_serial();
  void count_queued();

  boost::asio::any_io_executor control_;
  boost::asio::any_io_executor builder_;
  Catalog catalog_;  // the control thread's, but while `building_` the builder's
  SnapshotCell<ZoneSnapshot> cell_{catalog_.snapshot()};
  std::function<void()> changed_;
  std::function<void()> built_;
  std::shared_ptr<const ZoneSnapshot> snapshot_ = catalog_.snapshot();  // shown last
  std::size_t shown_names_ = 0;
  std::size_t shown_records_ = 0;
  prometheus::Registry& registry_;
  metrics::CounterFamily& problems_ = metrics::counter_family(
      registry_, "muster_dns_problems_total",
      "Problems that caused DNS records to be omitted or truncated, by kind");
  prometheus::Gauge& names_ = metrics::gauge(registry_, "muster_dns_names", "DNS names served");
  prometheus::Gauge& records_ =
      metrics::gauge(registry_, "muster_dns_records", "DNS records served");
  prometheus::Gauge& serial_ =
      metrics::gauge(registry_, "muster_dns_serial", "SOA serial number of the zones");
  prometheus::Gauge& queued_ = metrics::gauge(registry_, "muster_dns_queued_changes",
                                              "Cluster changes not yet applied to DNS");
  boost::asio::steady_timer flush_timer_;  // for the batch behind a change that went at once
  bool flushing_ = false;
  const TimePoint begun_ = Clock::now();
  const std::uint32_t first_serial_ = catalog_.snapshot()->serial();
  boost::asio::steady_timer serial_timer_;
  bool renewing_ = false;
  bool staged_complete_ = false;
  TimePoint last_shown_{};
  bool kept_ = false;  // what is shown is an earlier run's
  LogOnce log_;
  std::deque<ClusterDelta> queue_;
  boost::asio::steady_timer rest_timer_;  // until the queue is built
  bool building_ = false;
  bool serving_ = false;  // written while nothing is built
  std::function<void()> when_whole_;
  std::shared_ptr<ClusterParts> parts_;  // the builder's, as is the job; null: all have come
  ClusterDelta job_;
  std::size_t job_size_ = 0;
  std::size_t left_ = 0;  // of the job's changes
  bool unshown_ = false;  // a first state's part was staged, and is shown with more; the builder's
  Duration show_took_{};  // when a step did it last
  std::shared_ptr<Gate> gate_ = std::make_shared<Gate>();
};

}  // namespace muster::dns
