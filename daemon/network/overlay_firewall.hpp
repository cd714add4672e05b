#pragma once

#include <optional>
#include <vector>

#include <boost/asio/awaitable.hpp>

#include "daemon/health/health.hpp"
#include "daemon/health/host_checks.hpp"
#include "network/io/overlay/path_checks.hpp"

namespace muster::daemon {

/// Evaluates this node's firewall rules for the overlay's traffic.
class OverlayFirewall {
 public:
  static constexpr Duration kInterval{15'000};

  /// Returns true if the input has changed, so that check() must run again.
  bool set_input(const network::NodeFile& node, network::FirewallCheck check);
  boost::asio::awaitable<void> check(CheckRun& run);

  /// Returns the blocking chains that muster cannot open, because another program owns them.
  std::vector<network::PathProblem> problems() const;
  /// Closes the gate for any blocking chain. Unless it is among problems(), the status reports a
  /// chain only after real traffic has failed, because the node may never run a container.
  void add_gate_reasons(HealthReport& report) const;

 private:
  struct Input {
    network::NodeFile node;
    network::FirewallCheck check;
    friend bool operator==(const Input&, const Input&) = default;
  };

  std::optional<Input> input_;    // empty without a network
  std::optional<Input> checked_;  // the input of `blocks_`
  std::vector<network::PathProblem> blocks_;
};

}  // namespace muster::daemon
