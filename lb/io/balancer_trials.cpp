// What the Balancer learns of backends from connections: clients' that failed, and its own.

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
    // Others translate, too: Docker does for published ports.
    if (!shared_.table.is_declared(connection.vip)) continue;
    shared_.metrics.unanswered.Increment();
    connections_->note_failed(connection.vip);
    if (slice_passed(now)) continue;  // in a flood the first few say enough
    if (shared_.table.failed(connection.vip, connection.backend, now, bypass)) {
      changed.push_back(connection.vip);
      ejected(connection.vip, connection.backend, "connection timed out");
    }
  }
  if (!changed.empty()) {
    reselect(changed, now);
    wake_.cancel();  // for the end of its rest
  }
  try_backends();
}

/// `web.marathon:80/tcp`
std::string Balancer::Impl::text_of(const Vip& vip) const {
  std::string host = shared_.table.name_of(vip);
  const bool named = !host.empty() && !Endpoint::parse(host) && !IpAddress::parse(host);
  const std::string at = to_string(vip.endpoint);
  return (named ? host + at.substr(at.rfind(':')) : at) + '/' +
         std::string{to_string(vip.protocol)};
}

void Balancer::Impl::ejected(const Vip& vip, const Endpoint& backend, const char* why) {
  shared_.metrics.ejections.Increment();
  const std::string name = text_of(vip);
  spdlog::info("lb: backend {} ejected from {}: {}", to_string(backend), name, why);
  if (!shared_.options.on_verdict) return;
  shared_.options.on_verdict("ejected", name + ": " + to_string(backend) + " ejected: " + why);
}

void Balancer::Impl::taken_back(const Vip& vip, const Endpoint& backend) {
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

void Balancer::Impl::try_backends() {
  for (const auto& trial : shared_.table.take_trials(Clock::now())) {
    trier_->start(trial.second,
                  [this, trial](Answer answer) { tried(trial.first, trial.second, answer); });
  }
}

void Balancer::Impl::tried(const Vip& vip, const Endpoint& backend, Answer answer) {
  const TimePoint now = Clock::now();
  const Trials::Outcome outcome = shared_.table.tried(vip, backend, answer, now);
  if (outcome == Trials::Outcome::is_back) {
    taken_back(vip, backend);
  } else if (outcome == Trials::Outcome::refuses) {
    ejected(vip, backend, "connection refused");
  }
  if (outcome != Trials::Outcome::no_news) reselect({vip}, now);
  try_backends();
  wake_.cancel();  // for the next trial
}

std::map<std::string, TimePoint> Balancer::Impl::check_outages() {
  std::map<std::string, TimePoint> outages;
  for (const auto& [vip, start] : shared_.table.check_outages(Clock::now())) {
    const std::string label = text_of(vip);
    outages.emplace(label.substr(0, label.rfind('/')), start);
  }
  try_backends();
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
