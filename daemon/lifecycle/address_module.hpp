#pragma once

#include <string>
#include <vector>

#include <boost/asio/awaitable.hpp>

#include "daemon/lifecycle/address_policy.hpp"
#include "daemon/runtime.hpp"

namespace muster::daemon {

class GossipModule;

struct AddressHealth {
  std::vector<IpAddress> missing = {};  // node addresses that no interface has
  bool configured = false;              // they are from node.address
  /// Listen addresses that no interface has, as "10.0.0.1:61421 (metrics.listen)".
  std::vector<std::string> missing_listeners = {};
  std::string move_error = {};  // why the daemon cannot restart at a new address
};

void check_address(const AddressHealth& health, HealthReport& report);

/// Watches the node's address, and restarts the daemon when the address arrives late or changes.
/// The other modules can therefore treat the address as a constant.
class AddressModule final : public Module {
 public:
  AddressModule(Runtime& runtime, const GossipModule& gossip, AddressPolicy& policy);

  void start(TaskGroup& tasks) override;
  void check_health(HealthReport& report) override;

 private:
  asio::awaitable<void> watch(CheckRun& run);
  void follow_configured_address();
  asio::awaitable<void> follow_detected_address(AddressPolicy::Current current);
  void restart_with(Config next, const IpAddress& address);

  Runtime& runtime_;
  const GossipModule& gossip_;
  AddressPolicy& policy_;
  std::vector<IpAddress> missing_at_start_;
  AddressHealth health_;
};

}  // namespace muster::daemon
