#pragma once

#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <boost/asio/thread_pool.hpp>

#include "base/io/background_job.hpp"
#include "lb/io/firewall/forward_accept.hpp"
#include "lb/io/kernel.hpp"

namespace muster::lb {

/// Maintains the rules that make other programs' firewalls accept forwarded VIP traffic. Use it
/// only on the control thread.
class ForwardRules {
 public:
  struct Context {
    Shared& shared;
    Kernel& host;
    const Capabilities& capabilities;
    asio::thread_pool& worker;   // must be joined before `host` is destroyed
    std::function<void()> wake;  // next_due() may have changed
  };

  explicit ForwardRules(Context context) : context_{std::move(context)} {}

  /// Updates the firewalls on the worker thread. Without `force`, it does so only if the traffic to
  /// accept has changed.
  void reconcile(bool force);
  /// Schedules a rate-limited reconcile().
  void schedule();
  void tick(TimePoint now);
  std::optional<TimePoint> next_due() const { return job_.is_running() ? std::nullopt : due_; }
  /// The firewall chains that drop forwarded packets by default.
  const std::vector<std::string>& dropping() const noexcept { return dropping_; }
  /// Why the last run could not apply the rules for lb.outside, or an empty string.
  const std::string& outside_error() const noexcept { return outside_error_; }

 private:
  Result<ForwardOutcome> update_firewalls(const forward::Acceptance& acceptance);
  void on_reconciled(const Result<ForwardOutcome>& outcome);

  Context context_;
  ForwardAccept accept_rules_{context_.shared.options.table};  // the worker's
  std::optional<forward::Acceptance> accepted_;                // the traffic of the last run
  BackgroundJob job_{context_.shared.control};
  std::optional<TimePoint> due_;
  TimePoint last_run_{};
  std::vector<std::string> dropping_;
  std::string outside_error_;
};

}  // namespace muster::lb
