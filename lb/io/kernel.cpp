#include "lb/io/kernel.hpp"

#include <algorithm>
#include <condition_variable>
#include <mutex>
#include <utility>

#include <boost/asio/post.hpp>

#include "base/io/netlink.hpp"
#include "lb/io/kernel/removed_slots.hpp"
#include "lb/io/kernel/unanswered.hpp"

namespace muster::lb {
namespace {

/// A datagram lost now and then is what udp clients know; flows to nobody for long are not.
constexpr Duration kFlushRetry{250};
/// The pause after a flush, as a multiple of its CPU time. Changes during it share the next flush.
constexpr int kFlushPause = 20;
constexpr Duration kMaxFlushPause{1000};
/// The period of least_connections. A container namespace without connections has a longer one,
/// because a node can have hundreds of them.
constexpr Duration kSamplePeriod{500};
constexpr Duration kIdleNamespaceSamplePeriod{3000};
/// The period grows to this multiple of a sample's cost, which includes kReweighCost for each slot
/// of the changed VIPs.
constexpr int kSamplePause = 40;
constexpr std::chrono::microseconds kReweighCost{1};
/// A longer period is logged.
constexpr Duration kSlowSamplePeriod{5000};

/// A UDP flow that began while rules were missing stays untranslated as long as its client sends.
void schedule_udp_flush(Programmer& programmer, const std::vector<Vip>& vips) {
  UdpKeep flows;
  for (const Vip& vip : vips) {
    if (vip.protocol == Protocol::udp) flows.try_emplace(vip);
  }
  programmer.give_back({std::move(flows), {}, {}, true});
}

}  // namespace

Kernel::Kernel(Shared& shared, asio::thread_pool& worker, Traits traits)
    : shared_{shared},
      worker_{worker},
      traits_{std::move(traits)},
      programmer_{shared.table,
                  {.step_commands = traits_.step_commands, .replace_in_steps = traits_.in_steps}},
      reads_{{.interval = shared.options.reconcile_interval,
              .max_skips = traits_.trusts,
              .is_untrusted = traits_.tires}} {}

void Kernel::attach(OpenedDriver opened) {
  opened_ = std::move(opened);
  programmer_.attach(driver());
}

int Kernel::unanswered_fd() const noexcept {
  return opened_.unanswered ? opened_.unanswered->fd() : -1;
}

std::string Kernel::line(const std::string& what) const {
  return traits_.name.empty() ? "lb: " + what : "lb: namespace " + traits_.name + ": " + what;
}

std::string Kernel::last_error() const {
  if (!programmer_.last_error().empty()) return programmer_.last_error();
  return route_error_.empty() ? last_error_ : route_error_;
}

void Kernel::find_sources() {
  found_sources_ = opened_.driver->find_sources(found_sources_);
  sources_ = found_sources_;
  if (!shared_.range_v4) sources_.v4.reset();
  if (!shared_.range_v6) sources_.v6.reset();
  on_sources(sources_);
}

void Kernel::renew_sources() {
  const RouteSources before = sources_;
  find_sources();
  if (sources_ != before) addresses_changed();
}

OpenedDriver Kernel::retire() {
  // The worker may destroy a retired Kernel, so no job may still be running.
  sample_job_.abandon();
  tcp_flush_job_.abandon();
  flush_job_.abandon();
  return std::exchange(opened_, {});
}

struct Kernel::FirstRead {
  std::mutex mutex;
  std::condition_variable done;
  std::optional<Result<KernelState>> state;
  bool late = false;  // nobody waits any more
};

/// On the worker.
Kernel::ReadResult Kernel::read(DriverReader& reader) {
  ReadResult result;
  const TimePoint began = Clock::now();
  result.state = reader.read();
  result.took = std::chrono::ceil<Duration>(Clock::now() - began);
  return result;
}

/// From the worker to the control thread, unless `kernel` is served no more. The worker keeps it no
/// longer: its driver goes by way of the same worker.
void Kernel::bring_back(std::shared_ptr<Kernel> kernel, ReadResult read) {
  kernel->read_beside(read);
  const asio::any_io_executor control = kernel->shared_.control;
  const std::weak_ptr<Kernel> weak = std::exchange(kernel, nullptr);
  asio::post(control, [weak, result = std::make_shared<ReadResult>(std::move(read))] {
    const auto served = weak.lock();
    if (served) served->finish_read(std::move(*result));
  });
}

/// Reading a million slots takes several seconds, and longer on a busy machine.
std::optional<Result<KernelState>> Kernel::read_first(Duration patience) {
  const auto first = std::make_shared<FirstRead>();
  asio::post(worker_, [self = shared_from_this(), &reader = reader(), first]() mutable {
    ReadResult result = read(reader);
    {
      const std::scoped_lock lock{first->mutex};
      if (!first->late) {
        first->state = std::move(result.state);
        return first->done.notify_one();
      }
    }
    bring_back(std::move(self), std::move(result));
  });
  std::unique_lock lock{first->mutex};
  const auto has_state = [&first] { return first->state.has_value(); };
  if (first->done.wait_for(lock, patience, has_state)) return std::move(first->state);
  first->late = true;
  reads_.continue_first_read(Clock::now());
  last_error_ =
      "still reading the existing VIPs from the kernel; updates are delayed until the read "
      "completes";
  shared_.log.warn(line(last_error_));
  return std::nullopt;
}

void Kernel::begin(KernelState state) {
  // A newly registered namespace has no rules yet either, but is not worth a conntrack dump.
  rules_were_missing_ = traits_.name.empty() &&
                        (state.schema != KernelState::Schema::current || state.repaired_tables > 0);
  programmer_.adopt(std::move(state));
  reads_.record_adoption(Clock::now());
}

Kernel::Turn Kernel::step() {
  if (reads_.blocks_writes() || !programmer_.knows_kernel()) return Turn::blocked;
  reads_.record_write();
  switch (programmer_.step()) {
    case Programmer::Outcome::must_read:
      failed();
      return Turn::blocked;
    case Programmer::Outcome::more:
      return Turn::more;
    case Programmer::Outcome::idle:
      break;
  }
  return Turn::idle;
}

void Kernel::settle() {
  reads_.record_settled();
  const bool is_new_namespace = !routes_published_ && !traits_.name.empty();
  if (!routes_published_ || opened_.driver->routes_outdated()) publish_routes();
  on_settled();
  flush();
  // Outside the VIP range, nothing refuses a connection while its VIP is missing.
  for (const Vip& vip : programmer_.take_new_tcp_vips()) {
    if (!is_new_namespace && !is_in_vip_range(vip)) tcp_flush_wanted_ = true;
  }
  if (std::exchange(rules_were_missing_, false)) tcp_flush_wanted_ = true;
  flush_untranslated_tcp();
  if (opened_.driver->needs_samples() && !sample_due_ && !sample_job_.is_running()) {
    last_sample_ = Clock::now();
    start_sample();
  }
}

void Kernel::start_sample() {
  sample_due_.reset();
  sample_job_.start(
      worker_, [&reader = reader()] { return reader.sample_connections(); },
      [this](const Result<ConnectionSamples>& samples, BackgroundJob::Cost cost) {
        finish_sample(samples, cost.cpu);
      });
}

void Kernel::finish_sample(const Result<ConnectionSamples>& samples,
                           std::chrono::nanoseconds cpu_time) {
  if (!opened_.driver->needs_samples()) return;
  if (!samples) {
    error("read");
    shared_.log.warn(
        line("least_connections falls back to equal weights, because the open connections cannot "
             "be read: " +
             samples.error().message()));
  }
  const ConnectionSamples none;
  const ConnectionSamples& active = samples ? *samples : none;
  const TimePoint now = Clock::now();
  const std::size_t slots = programmer_.reweigh(
      active, std::chrono::ceil<Duration>(now - std::exchange(last_sample_, now)));
  const bool is_idle_namespace = active.empty() && !traits_.name.empty();
  const auto cost = cpu_time + kReweighCost * static_cast<std::int64_t>(slots);
  sample_due_ = now + std::max(is_idle_namespace ? kIdleNamespaceSamplePeriod : kSamplePeriod,
                               std::chrono::floor<Duration>(cost * kSamplePause));
  if (cost * kSamplePause > kSlowSamplePeriod) {
    shared_.log.warn(
        line("least_connections reacts slowly, because it counts too many open connections; use "
             "another policy for the VIPs with many long connections"));
  }
  if (slots > 0) work();
  reweighed_slots_ += slots;
  if (reweighed_slots_ >= RemovedSlots::kMaxEntries / 2) {
    reweighed_slots_ = 0;
    on_counts_due();
  }
  wake();
}

std::vector<Unanswered> Kernel::take_unanswered() {
  std::vector<Unanswered> failures = opened_.unanswered->drain();
  for (const auto& [vip, backend, client, next_backend] : failures) {
    if (!programmer_.load().tracks(vip)) continue;
    // Network policy may have denied the client, so a protected backend must also fail its probes.
    if (!shared_.table.health().is_protected(vip, backend) ||
        shared_.table.faults(vip)[backend].failure) {
      programmer_.load().record_failure(vip, backend);
    }
  }
  return failures;
}

bool Kernel::is_in_vip_range(const Vip& vip) const {
  const auto& range = vip.endpoint.address.is_v4() ? shared_.range_v4 : shared_.range_v6;
  return range && range->contains(vip.endpoint.address);
}

/// Each flush reads the whole conntrack table, so the requests during one share the next.
void Kernel::flush_untranslated_tcp() {
  if (tcp_flush_job_.is_running() || !std::exchange(tcp_flush_wanted_, false)) return;
  auto flush_flows = [&reader = reader(), vips = shared_.table.vips()] {
    return reader.flush_untranslated_tcp(vips);
  };
  tcp_flush_job_.start(worker_, std::move(flush_flows), [this](const Result<std::size_t>& deleted) {
    flush_untranslated_tcp();
    if (deleted) return;
    const ErrorCode cause = deleted.error();
    if (netlink::is_passing(cause)) rules_were_missing_ = true;  // retry after an update
    error("conntrack");
    shared_.log.warn(line("cannot flush untranslated connections: " + cause.message()));
  });
}

void Kernel::failed() {
  error("kernel");
  last_error_ = programmer_.last_error();
  shared_.log.warn(line("the kernel rejected a change: " + last_error_));
  read_later();
}

/// At once the first time; a table that somebody flushed must not wait.
void Kernel::read_later() {
  reads_.request_read(Clock::now());
  wake();
}

/// The kernel says "Invalid argument" to a source that it does not have.
std::string Kernel::why_refused(const ErrorCode& error) const {
  if (error.category() == error_category()) {  // it is not about routes
    const std::string detail = opened_.driver->detail();
    return (detail.empty() ? "" : detail + ": ") + error.message();
  }
  std::string why = "cannot add the route to the VIP range: " + error.message();
  const auto is_here = [this](const IpAddress& address) {
    return std::ranges::find(sources_.node, address) != sources_.node.end() ||
           std::ranges::find(sources_.inner, address) != sources_.inner.end();
  };
  for (const auto& source : {sources_.v4, sources_.v6}) {
    if (!source || is_here(*source)) continue;
    why += "; the source address " + source->to_string() +
           " is not assigned to this host, or is not usable yet";
    const BalancerOptions& options = shared_.options;
    if (source == options.node_v4 || source == options.node_v6) why += "; check node.address";
  }
  return why;
}

/// A container may have no network at all; a node that has one should reach its Vips.
std::string Kernel::why_unreachable() const {
  const bool lonely = sources_.link_local && sources_.node.empty() && !sources_.v4 && !sources_.v6;
  if (!lonely || !traits_.name.empty()) return {};
  return "VIPs are unreachable because this node has only link-local addresses";
}

void Kernel::publish_routes() {
  const bool is_repair = routes_published_ && !opened_.driver->routes_outdated();
  const auto changed = opened_.driver->publish_routes(sources_);
  route_error_ = changed ? why_unreachable() : why_refused(changed.error());
  if (!route_error_.empty()) shared_.log.warn(line(route_error_));
  if (!changed) {
    error("route");
    routes_due_ = Clock::now() + route_backoff_.next();
    wake();
    return;
  }
  routes_due_.reset();
  route_backoff_.reset();
  if (is_repair) shared_.metrics.repairs.Increment(static_cast<double>(*changed));
  routes_published_ = true;
}

void Kernel::flush() {
  if (flush_due_ && Clock::now() < *flush_due_) return;
  flush_due_.reset();  // who flushes now says when again
  // What is to be kept is known only now, and not at all while the record is in doubt: then
  // settle() comes here again.
  if (flush_job_.is_running() || !programmer_.knows_kernel()) return;
  std::vector<Prefix> vip_ranges;
  for (const auto& range : {shared_.range_v4, shared_.range_v6}) {
    if (range) vip_ranges.push_back(*range);
  }
  const auto stale = programmer_.take_stale(std::move(vip_ranges));
  if (!stale) return;
  const auto flush_stale = [&reader = reader(), stale] {
    Flushed flushed;
    // Clients first: one that is remembered would take its next flow to the backend that has left.
    if (!stale->clients.keep().empty()) flushed.clients = reader.forget_clients(stale->clients);
    if (!stale->udp.keep().empty() || !stale->udp.swept_ranges().empty()) {
      flushed.udp = reader.flush_udp(stale->udp);
    }
    return flushed;
  };
  flush_job_.start(worker_, flush_stale,
                   [this, stale](const Flushed& result, BackgroundJob::Cost cost) {
                     flushed(result, *stale, cost.cpu);
                   });
}

void Kernel::flushed(const Flushed& result, const Programmer::Stale& stale,
                     std::chrono::nanoseconds cpu_time) {
  bool again = false;
  const auto count = [&](const Result<std::size_t>& done, prometheus::Counter& counter) {
    if (done) return counter.Increment(static_cast<double>(*done));
    again = true;
    error("conntrack");
    shared_.log.warn(line("cannot flush stale flows: " + done.error().message()));
  };
  // A node without UDP VIPs does not need the conntrack netlink interface.
  const bool optional =
      stale.udp.keep().empty() && !result.udp && !netlink::is_passing(result.udp.error());
  if (!optional) count(result.udp, shared_.metrics.flushed);
  count(result.clients, shared_.metrics.clients);
  if (again) programmer_.give_back(stale);
  const auto pause = std::chrono::floor<Duration>(cpu_time * kFlushPause);
  flush_due_ = Clock::now() + (again ? kFlushRetry : std::min(pause, kMaxFlushPause));
  wake();
}

void Kernel::start_read(ReadScheduler::Trigger trigger) {
  const auto is_unchanged = [this] { return holds_all() && opened_.driver->untouched(); };
  reads_.start(trigger, programmer_.knows_kernel(), is_unchanged);
  post_read();
}

/// A comparison that skips the read still needs the worker for read_beside().
void Kernel::post_read() {
  const bool untouched = reads_.state() == ReadScheduler::State::skipping;
  asio::post(worker_, [self = shared_from_this(), &reader = reader(), untouched]() mutable {
    ReadResult result;
    result.untouched = untouched;
    if (!untouched) result = read(reader);
    bring_back(std::move(self), std::move(result));
  });
}

void Kernel::finish_read(ReadResult result) {
  if (!has_driver()) return;
  on_read(result);
  if (result.untouched) {
    reads_.finish_skip(Clock::now());
    return compared();
  }
  if (!result.state) return read_failed(result.state.error());
  if (const std::size_t tables = result.state->repaired_tables; tables > 0) {
    if (reads_.confirm_foreign_change()) report_foreign_change();
    shared_.metrics.repairs.Increment(static_cast<double>(tables));
    shared_.log.warn(line("restored nftables rules that differed from the expected rules"));
    rules_were_missing_ = true;
    schedule_udp_flush(programmer_, shared_.table.vips());
  }
  switch (reads_.finish_read(result.took, shared_.options.slow_read, Clock::now())) {
    case ReadScheduler::Verdict::adopt:
      adopt(std::move(*result.state));
      return compared();
    case ReadScheduler::Verdict::keep_record:
      return compared();
    case ReadScheduler::Verdict::read_again:
      post_read();
      return wake();
    case ReadScheduler::Verdict::discard:
      work();
      return wake();
  }
}

void Kernel::read_failed(const ErrorCode& cause) {
  error("read");
  last_error_ = "cannot read the load balancer state from the kernel: " + cause.message();
  shared_.log.warn(line(last_error_));
  if (reads_.fail_read(programmer_.knows_kernel(), Clock::now())) {
    programmer_.distrust();
  } else {
    work();
  }
  wake();
}

void Kernel::adopt(KernelState state) {
  const bool first = last_reconcile() == TimePoint{};
  const bool hairpin_differs = !first && state.hairpin != programmer_.applied_hairpin();
  const std::size_t different = programmer_.adopt(std::move(state));
  if (first) on_known_late();
  const std::size_t repairs = first ? 0 : different;
  shared_.metrics.repairs.Increment(static_cast<double>(repairs));
  if ((repairs > 0 || hairpin_differs) && reads_.confirm_foreign_change()) report_foreign_change();
  if (repairs > 0) {
    shared_.log.warn(line("the kernel state differs from the expected state; repairing it"));
    rules_were_missing_ = true;
  }
  reads_.record_adoption(Clock::now());
}

void Kernel::compared() {
  shared_.metrics.reconciles.Increment();
  find_sources();
  work();
  if (routes_published_ && programmer_.serving()) {
    publish_routes();
    on_compared();
  }
  wake();
}

void Kernel::report_foreign_change() {
  shared_.metrics.foreign.Increment();
  shared_.log.warn(line("another process changed muster's kernel state; reconciling"));
}

void Kernel::foreign_change(bool is_unconfirmed) {
  if (!is_unconfirmed) report_foreign_change();
  reads_.record_foreign_change(is_unconfirmed, Clock::now());
  wake();
}

void Kernel::addresses_changed() {
  // Several come and go at a time.
  if (!routes_due_) {
    routes_due_ = std::max<TimePoint>(Clock::now() + kFirstBackoff, routes_not_before_);
  }
  wake();
}

void Kernel::tick(TimePoint now) {
  if (routes_due_ && now >= *routes_due_) {
    routes_due_.reset();
    const TimePoint began = Clock::now();
    find_sources();
    if (routes_published_) publish_routes();
    // A container may have as many as it likes: it gets a twentieth of this thread.
    if (traits_.tires) routes_not_before_ = Clock::now() + (Clock::now() - began) * 20;
    work();  // routes that have never been published follow what they lead to
  }
  if (flush_due_) flush();
  if (sample_due_ && now >= *sample_due_) start_sample();
  if (const auto trigger = reads_.due(now)) {
    if (*trigger == ReadScheduler::Trigger::interval) programmer_.retry_quarantined();
    start_read(*trigger);
  } else if (reads_.state() == ReadScheduler::State::idle) {
    at_rest(now);
  }
}

TimePoint Kernel::next_due(TimePoint now) const {
  TimePoint next = reads_.next_due(now);
  for (const auto& due : {routes_due_, flush_due_, sample_due_}) {
    if (due) next = std::min(next, std::max<TimePoint>(*due, now + kFirstBackoff));
  }
  return next;
}

}  // namespace muster::lb
