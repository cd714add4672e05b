// The part of Balancer that goes at the pace of the node's own kernel: what is due, what it hears,
// and what comes with each comparison.

#include <algorithm>
#include <spdlog/spdlog.h>
#include <unistd.h>
#include <utility>
#include <vector>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/asio/experimental/parallel_group.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/use_awaitable.hpp>

#include "lb/io/balancer_impl.hpp"

namespace muster::lb {
namespace {

/// How often the counters are read for somebody who looks at them.
constexpr Duration kCounterAge{10'000};

}  // namespace

/// Only now: all that is wanted is in place, and the way there.
void Balancer::Impl::retire_others() {
  if (retiring_ || !host_->routes_published() || !host_->programmer().complete()) return;
  retiring_ = retired_once_ = true;
  asio::post(worker_, [weak = weak_from_this(), control = control_, &driver = host_->driver()] {
    const auto removed = driver.retire_others();
    asio::post(control, [weak, removed] {
      const auto self = weak.lock();
      if (!self) return;
      self->retiring_ = false;
      if (!removed) {
        self->shared_.metrics.error("handover");
        self->shared_.log.warn("lb: cannot remove the previous driver's kernel state: " +
                               removed.error().message());
      } else if (*removed > 0) {
        self->shared_.log.warn("lb: switched to driver " + self->capabilities_.driver +
                               " and removed the previous driver's kernel state");
      }
    });
  });
}

/// The way to anybody may begin at an address that backends cannot answer, as where the default
/// route leads to the internet and Mesos has a network of its own.
void Balancer::Impl::Host::on_sources(RouteSources& sources) {
  const BalancerOptions& options = owner_.shared_.options;
  if (options.node_v4) sources.v4 = options.node_v4;
  if (options.node_v6) sources.v6 = options.node_v6;
  std::set<IpAddress> node{sources.node.begin(), sources.node.end()};
  node.insert(sources.inner.begin(), sources.inner.end());
  if (sources.v4) node.insert(*sources.v4);
  if (sources.v6) node.insert(*sources.v6);
  owner_.note_node(std::move(node));
  const auto prefer_known = [&](std::optional<IpAddress>& source, std::optional<IpAddress>& known,
                                Family family) {
    if (const auto now = owner_.shared_.table.known_by(family)) known = now;
    if (known && std::ranges::find(sources.node, *known) != sources.node.end()) source = known;
  };
  if (!options.node_v4) prefer_known(sources.v4, known_v4_, Family::v4);
  if (!options.node_v6) prefer_known(sources.v6, known_v6_, Family::v6);
}

/// Where some have gone and no other has come, an interface is down: they are believed to come
/// back.
void Balancer::Impl::note_node(std::set<IpAddress> addresses) {
  if (std::includes(node_.begin(), node_.end(), addresses.begin(), addresses.end())) return;
  node_ = std::move(addresses);
  const std::vector<Vip> touched = shared_.table.set_node(node_);
  log_table_problems();
  host_->programmer().touch(touched);
  if (namespaces_) namespaces_->touch(touched);
}

void Balancer::Impl::Host::read_beside(ReadResult& result) {
  result.limits = read_limits();
  owner_.connections_->read_traffic(owner_.counter_);
  if (!result.untouched) {
    if (!result.state) return;
    result.totals = owner_.counter_.update(*result.state, driver().take_removed_counts());
  } else if (owner_.connections_->is_watched()) {
    const auto counts = driver().read_counts();
    if (counts) result.totals = owner_.counter_.update(*counts, driver().take_removed_counts());
  }
}

/// As restore() would have had it.
void Balancer::Impl::Host::on_known_late() {
  if (owner_.trust_due_) programmer().doubt();
}

void Balancer::Impl::Host::on_read(ReadResult& result) {
  owner_.limits_.show(result.limits, owner_.shared_.log);
  if (result.totals) owner_.publish_counts(std::move(result.totals));
}

void Balancer::Impl::Host::on_compared() {
  owner_.retire_others();
  owner_.keep_forward(true);
}

void Balancer::Impl::Host::at_rest(TimePoint now) {
  if (!owner_.counters_wanted_ || now - last_reconcile() < kCounterAge) return;
  owner_.counters_wanted_ = false;
  start_read(false);
}

void Balancer::Impl::publish_counts(std::shared_ptr<const ConnectionTotals> totals) {
  totals_ = std::move(totals);
  auto names = std::make_shared<std::map<Vip, std::string>>();
  for (const auto& [vip, total] : totals_->vips) {
    if (total.shown) names->emplace(vip, shared_.table.name_of(vip));
  }
  connections_->show(totals_, std::move(names));
}

void Balancer::Impl::export_state() {
  Programmer& programmer = host_->programmer();
  BalancerMetrics& metrics = shared_.metrics;
  const auto counts = programmer.take_counts();
  metrics.changes.Increment(static_cast<double>(counts.changes));
  metrics.vips.Set(static_cast<double>(programmer.applied().size()));
  metrics.backends.Set(static_cast<double>(programmer.applied_backends()));
  metrics.quarantined.Set(static_cast<double>(programmer.quarantined()));
  metrics.healthy.Set(host_->healthy() ? 1 : 0);
  const VipTable& table = shared_.table;
  metrics.ejected.Set(
      static_cast<double>(table.outliers().resting() + table.probes().ejected_count()));
  metrics.starting.Set(static_cast<double>(table.slow_start().starting()));
}

asio::awaitable<void> Balancer::Impl::watch() {
  Driver& driver = host_->driver();
  // A descriptor of its own: Asio closes what it is given.
  asio::posix::stream_descriptor descriptor{control_, ::dup(driver.monitor_fd())};
  for (;;) {
    co_await descriptor.async_wait(asio::posix::stream_descriptor::wait_read, asio::use_awaitable);
    const bool ours = driver.drain_monitor();
    if (driver.take_firewall_change()) forward_later();
    if (driver.take_address_change()) host_->addresses_changed();
    if (ours) host_->foreign_change();
  }
}

/// True: there is something to do.
bool Balancer::Impl::advance(TimePoint now) {
  const auto back = shared_.table.advance(now);
  host_->programmer().touch(back);
  if (namespaces_) namespaces_->touch(back);
  bool due = !back.empty();
  if (trust_due_ && now >= *trust_due_) {
    trust_due_.reset();
    due = host_->programmer().trust() || due;
    if (namespaces_) namespaces_->trust();
  }
  return due;
}

void Balancer::Impl::on_tick() {
  const TimePoint now = Clock::now();
  if (advance(now)) work(now);
  start_due_probes();
  if (forward_due_ && now >= *forward_due_) keep_forward(true);
  host_->tick(now);
  if (namespaces_) namespaces_->tick(now);
}

TimePoint Balancer::Impl::next_due() const {
  const TimePoint now = Clock::now();
  std::optional<TimePoint> next = shared_.table.next();
  const auto sooner = [&next](TimePoint due) { next = next ? std::min(*next, due) : due; };
  if (counters_wanted_) sooner(host_->last_reconcile() + kCounterAge);
  if (trust_due_) sooner(*trust_due_);
  if (next) next = std::max<TimePoint>(*next, now + kFirstBackoff);
  if (forward_due_ && !forwarding_) sooner(std::max(*forward_due_, now));
  sooner(host_->next_due(now));
  if (namespaces_) sooner(std::max(namespaces_->next_due(now), now));
  return *next;
}

asio::awaitable<void> Balancer::Impl::tick() {
  for (;;) {
    on_tick();
    wake_.expires_at(next_due());
    boost::system::error_code woken;  // or cancelled, which the next co_await notices
    co_await wake_.async_wait(asio::redirect_error(asio::use_awaitable, woken));
  }
}

asio::awaitable<void> Balancer::Impl::run() {
  // Nothing may be under way when the loop is to end.
  const std::shared_ptr<BackendProber> trying{
      prober_.get(), [prober = prober_](BackendProber*) { prober->stop(); }};
  using Operation = decltype(asio::co_spawn(control_, tick(), asio::deferred));
  Driver& driver = host_->driver();
  std::vector<Operation> all;
  all.push_back(asio::co_spawn(control_, tick(), asio::deferred));
  if (driver.monitor_fd() >= 0) all.push_back(asio::co_spawn(control_, watch(), asio::deferred));
  if (driver.unanswered_fd() >= 0) {
    all.push_back(asio::co_spawn(control_, watch_unanswered(), asio::deferred));
  }
  if (namespaces_) all.push_back(asio::co_spawn(control_, namespaces_->watch(), asio::deferred));
  const auto [order, ended] =
      co_await asio::experimental::make_parallel_group(std::move(all))
          .async_wait(asio::experimental::wait_for_one{}, asio::use_awaitable);
  if (ended[order[0]]) std::rethrow_exception(ended[order[0]]);
}

}  // namespace muster::lb
