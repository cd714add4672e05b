#include "lb/io/forward_rules.hpp"

#include <algorithm>
#include <spdlog/spdlog.h>
#include <utility>

#include "base/text.hpp"
#include "lb/io/firewall/outside_clients.hpp"

namespace muster::lb {
namespace {

/// The minimum time between runs. A run lists a few hundred rules in a millisecond, other programs
/// change their rules one at a time, and each of muster's own changes triggers another run.
constexpr Duration kReconcileInterval{200};
/// The same without lb.forward_accept, when a run only reports problems.
constexpr Duration kInspectInterval{2000};

}  // namespace

void ForwardRules::reconcile(bool force) {
  const Shared& shared = context_.shared;
  if (job_.is_running()) return;
  if (!context_.host.programmer().knows_kernel())
    return due_.reset();  // retried after the first read
  forward::Acceptance acceptance;
  if (shared.options.forward_accept) {
    acceptance =
        forward::accept(shared.range_v4, shared.range_v6, context_.host.programmer().applied());
    acceptance.outside.node = shared.options.node_addresses;
  }
  acceptance.translated = context_.capabilities.driver != "ipvs";
  if (shared.options.forward_accept) {
    forward::accept_containers(shared.options.overlay, acceptance);
    if (shared.options.direct_return) forward::accept_return_tunnel(acceptance);
  }
  if (!shared.options.outside.empty()) {
    acceptance.outside.clients = shared.options.outside;
    acceptance.outside.containers = shared.options.overlay.ranges;
    for (const auto& range : {shared.range_v4, shared.range_v6}) {
      if (range) acceptance.outside.vips.push_back(*range);
    }
  }
  if (!force && accepted_ == acceptance) return;
  accepted_ = acceptance;
  due_.reset();
  last_run_ = Clock::now();
  job_.start(
      context_.worker, [this, acceptance] { return update_firewalls(acceptance); },
      [this](const Result<ForwardOutcome>& outcome) { on_reconciled(outcome); });
}

/// Runs on the worker.
Result<ForwardOutcome> ForwardRules::update_firewalls(const forward::Acceptance& acceptance) {
  if (!context_.host.is_host_kernel()) return ForwardOutcome{};
  const auto outside = reconcile_outside_clients(context_.shared.options.table, acceptance.outside);
  auto own = context_.host.reader().keep_own_forward(acceptance);
  const auto others = accept_rules_.keep(acceptance);
  // A driver with its own rules may run without nf_tables, so only its own error counts.
  auto outcome = own.value_or(others);
  if (!outcome) return outcome;
  if (!outside) outcome->outside_error = outside.error();
  if (!own || !others) return outcome;
  outcome->changed += others->changed;
  for (const auto list :
       {&ForwardOutcome::standing, &ForwardOutcome::dropping, &ForwardOutcome::refused}) {
    for (const std::string& chain : (*others).*list) {
      if (!std::ranges::contains((*outcome).*list, chain)) ((*outcome).*list).push_back(chain);
    }
  }
  return outcome;
}

void ForwardRules::schedule() {
  if (due_) return;
  const Duration pause =
      context_.shared.options.forward_accept ? kReconcileInterval : kInspectInterval;
  due_ = std::max<TimePoint>(Clock::now(), last_run_ + pause);
  context_.wake();
}

void ForwardRules::tick(TimePoint now) {
  if (due_ && now >= *due_) reconcile(true);
}

void ForwardRules::on_reconciled(const Result<ForwardOutcome>& outcome) {
  Shared& shared = context_.shared;
  context_.wake();
  if (!outcome) {
    shared.metrics.error("forward");
    shared.log.warn("lb: cannot read the firewall rules: " + outcome.error().message());
    return;
  }
  outside_error_ = outcome->outside_error ? outcome->outside_error.message() : "";
  if (outcome->outside_error) {
    shared.metrics.error("forward");
    shared.log.warn("lb: cannot apply the nftables rules for outside clients: " + outside_error_);
  }
  for (const std::string& refused : outcome->refused) {
    shared.metrics.error("forward");
    shared.log.warn("lb: cannot add a rule that accepts VIP traffic to firewall chain " + refused);
  }
  if (outcome->beyond > 0) {
    shared.log.warn(
        "lb: too many firewall chains, or VIPs outside the VIP range, to manage accept rules "
        "for: " +
        std::to_string(outcome->beyond) + " skipped (see docs/reference/limits.md)");
  }
  if (outcome->changed > 0 && outcome->standing.empty()) {
    spdlog::info("lb: removed the firewall rules that accepted VIP traffic");
  } else if (outcome->changed > 0) {
    spdlog::info("lb: added rules that accept VIP traffic to firewall chains {}",
                 join(outcome->standing));
  }
  dropping_ = outcome->dropping;
  shared.metrics.accepting.Set(static_cast<double>(outcome->standing.size()));
  shared.metrics.dropping.Set(static_cast<double>(dropping_.size()));
  // A VIP outside the range may have changed during the run.
  if (shared.options.forward_accept) reconcile(false);
}

}  // namespace muster::lb
