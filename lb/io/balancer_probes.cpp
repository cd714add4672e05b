// The part of Balancer that handles failed client connections and probes backends.

#include <spdlog/spdlog.h>
#include <string>
#include <unistd.h>
#include <utility>
#include <vector>

#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/asio/use_awaitable.hpp>

#include "lb/io/balancer_impl.hpp"

namespace muster::lb {

void Balancer::Impl::note(const std::vector<Unanswered>& connections, bool bypass) {
  const TimePoint now = Clock::now();
  std::vector<Vip> changed;
  for (const Unanswered& connection : connections) {
    // Other programs use DNAT too, such as Docker for published ports.
    if (!shared_.table.is_declared(connection.vip)) continue;
    shared_.metrics.unanswered.Increment();
    connections_->note_failed(connection.vip);
    if (slice_passed(now)) continue;  // a sample is enough during a flood
    if (shared_.table.failed(connection.vip, connection.backend, now, bypass)) {
      changed.push_back(connection.vip);
      ejected(connection.vip, connection.backend, "connection timed out");
    }
  }
  if (!changed.empty()) {
    reselect(changed, now);
    wake_.cancel();  // reschedules the timer for the end of the ejection
  }
  start_due_probes();
}

/// Returns a label such as `web.marathon:80/tcp`.
std::string Balancer::Impl::text_of(const Vip& vip) const {
  std::string host = shared_.table.name_of(vip);
  const bool named = !host.empty() && !Endpoint::parse(host) && !IpAddress::parse(host);
  const std::string at = to_string(vip.endpoint);
  return (named ? host + at.substr(at.rfind(':')) : at) + '/' +
         std::string{to_string(vip.protocol)};
}

void Balancer::Impl::ejected(const Vip& vip, const Endpoint& backend, const char* reason) {
  shared_.metrics.ejections.Increment();
  const std::string name = text_of(vip);
  spdlog::info("lb: backend {} ejected from {}: {}", to_string(backend), name, reason);
  if (!shared_.options.on_verdict) return;
  shared_.options.on_verdict("ejected", name + ": " + to_string(backend) + " ejected: " + reason);
}

void Balancer::Impl::report_restored(const Vip& vip, const Endpoint& backend) {
  const std::string name = text_of(vip);
  spdlog::info("lb: backend {} restored to {}", to_string(backend), name);
  if (!shared_.options.on_verdict) return;
  shared_.options.on_verdict(
      "back", name + ": " + to_string(backend) + " restored: it accepts connections again");
}

void Balancer::Impl::reselect(const std::vector<Vip>& vips, TimePoint now) {
  host_->programmer().touch(vips);
  if (namespaces_) namespaces_->touch(vips);
  work(now);
}

void Balancer::Impl::start_due_probes() {
  for (const auto& probe : shared_.table.take_due_probes(Clock::now())) {
    const bool is_protected = shared_.table.is_protected(probe.first, probe.second);
    prober_->start(probe.second, is_protected, [this, probe](ProbeResult result) {
      record_probe(probe.first, probe.second, result);
    });
  }
}

void Balancer::Impl::record_probe(const Vip& vip, const Endpoint& backend, ProbeResult result) {
  const TimePoint now = Clock::now();
  const ProbeSchedule::Outcome outcome = shared_.table.record_probe(vip, backend, result, now);
  if (outcome == ProbeSchedule::Outcome::restored) {
    report_restored(vip, backend);
  } else if (outcome == ProbeSchedule::Outcome::ejected) {
    ejected(vip, backend,
            result == ProbeResult::refused ? "connection refused" : "connection timed out");
  }
  if (outcome != ProbeSchedule::Outcome::unchanged) reselect({vip}, now);
  start_due_probes();
  wake_.cancel();  // reschedules the timer for the next probe
}

std::map<std::string, TimePoint> Balancer::Impl::check_outages() {
  std::map<std::string, TimePoint> outages;
  for (const auto& [vip, start] : shared_.table.check_outages(Clock::now())) {
    const std::string label = text_of(vip);
    outages.emplace(label.substr(0, label.rfind('/')), start);
  }
  start_due_probes();
  return outages;
}

asio::awaitable<void> Balancer::Impl::watch_unanswered() {
  Driver& driver = host_->driver();
  asio::posix::stream_descriptor descriptor{control_, ::dup(driver.unanswered_fd())};
  for (;;) {
    co_await descriptor.async_wait(asio::posix::stream_descriptor::wait_read, asio::use_awaitable);
    note(driver.take_unanswered(), false);
  }
}

}  // namespace muster::lb
