#include "lb/io/health_monitor.hpp"

#include <spdlog/spdlog.h>

#include "base/io/bulk.hpp"

namespace muster::lb {

void HealthMonitor::record_failures(const std::vector<Unanswered>& connections,
                                    bool bypasses_host) {
  const TimePoint now = Clock::now();
  std::vector<Vip> changed;
  NewConnections retransmissions;
  for (const auto& [vip, backend, client, next_backend] : connections) {
    // Other programs use DNAT too, such as Docker for published ports.
    if (!context_.shared.table.is_declared(vip) && !health().has_inherited(vip)) continue;
    context_.shared.metrics.unanswered.Increment();
    context_.count_failure(vip);
    if (next_backend) ++retransmissions[vip][*next_backend];
    if (client && attempts_.record({*client, vip, next_backend.has_value()}, now)) {
      ++retransmissions[vip][backend];
    }
    if (Clock::now() - now >= kSlice) continue;  // a sample is enough during a flood
    const bool was_overloaded = health().was_overloaded(vip);
    if (health().record_failure(vip, backend, now, bypasses_host)) {
      changed.push_back(vip);
      report_ejected(vip, backend, "connection timed out");
    }
    if (!was_overloaded && health().was_overloaded(vip)) report_overload(vip);
  }
  if (!retransmissions.empty()) context_.count_retransmissions(std::move(retransmissions));
  if (!changed.empty()) {
    context_.reselect(changed, now);
    context_.wake();  // for the end of the ejection
  }
  start_due_probes();
}

/// Starts one batch, and the next one only after other work. A refused probe ends immediately and
/// frees its slot, so the limit on probes in flight does not limit the pause.
void HealthMonitor::start_due_probes() {
  constexpr int kProbesPerBatch = 16;  // a probe takes about 0.1 ms
  for (const auto& due : health().take_due_probes(Clock::now())) due_probes_.push_back(due);
  if (due_probes_.empty() || std::exchange(is_batch_posted_, true)) return;
  for (int i = 0; i < kProbesPerBatch && !due_probes_.empty(); ++i) {
    const auto probe = due_probes_.front();
    due_probes_.pop_front();
    const bool is_protected = health().is_protected(probe.first, probe.second);
    prober_->start(probe.second, is_protected, [this, probe](ProbeResult result) {
      record_probe(probe.first, probe.second, result);
    });
  }
  post_bulk(context_.shared.control, [weak = weak_from_this()] {
    const auto self = weak.lock();
    if (!self) return;
    self->is_batch_posted_ = false;
    if (!self->due_probes_.empty()) self->start_due_probes();
  });
}

void HealthMonitor::record_probe(const Vip& vip, const Endpoint& backend, ProbeResult result) {
  const TimePoint now = Clock::now();
  const ProbeSchedule::Outcome outcome = health().record_probe(vip, backend, result, now);
  if (outcome == ProbeSchedule::Outcome::restored) {
    report_restored(vip, backend);
  } else if (outcome == ProbeSchedule::Outcome::ejected) {
    report_ejected(vip, backend,
                   result == ProbeResult::refused ? "connection refused" : "connection timed out");
  }
  if (outcome != ProbeSchedule::Outcome::unchanged) context_.reselect({vip}, now);
  start_due_probes();
  context_.wake();  // for the next probe
}

std::map<std::string, TimePoint> HealthMonitor::check_outages() {
  std::map<std::string, TimePoint> outages;
  for (const auto& [vip, start] : health().check_outages(Clock::now())) {
    const std::string label = context_.shared.table.label_of(vip);
    outages.emplace(label.substr(0, label.rfind('/')), start);
  }
  start_due_probes();
  return outages;
}

void HealthMonitor::stop() {
  prober_->stop();
  due_probes_.clear();
}

void HealthMonitor::report_ejected(const Vip& vip, const Endpoint& backend,
                                   std::string_view reason) const {
  Shared& shared = context_.shared;
  shared.metrics.ejections.Increment();
  const std::string label = shared.table.label_of(vip);
  spdlog::info("lb: backend {} ejected from {}: {}", to_string(backend), label, reason);
  if (!shared.options.on_verdict) return;
  shared.options.on_verdict("ejected",
                            label + ": " + to_string(backend) + " ejected: " + std::string{reason});
}

void HealthMonitor::report_overload(const Vip& vip) const {
  const Shared& shared = context_.shared;
  const std::string text = shared.table.label_of(vip) +
                           ": ejections are delayed, because the backends time out in turn; if "
                           "the app is overloaded, add instances or raise its listen backlog";
  spdlog::warn("lb: {}", text);
  if (shared.options.on_verdict) shared.options.on_verdict("back", text);
}

void HealthMonitor::report_restored(const Vip& vip, const Endpoint& backend) const {
  const Shared& shared = context_.shared;
  const std::string label = shared.table.label_of(vip);
  spdlog::info("lb: backend {} restored to {}", to_string(backend), label);
  if (!shared.options.on_verdict) return;
  shared.options.on_verdict(
      "back", label + ": " + to_string(backend) + " restored: it accepts connections again");
}

}  // namespace muster::lb
