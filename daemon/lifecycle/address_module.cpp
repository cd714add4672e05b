#include "daemon/lifecycle/address_module.hpp"

#include <algorithm>
#include <spdlog/spdlog.h>
#include <stdexcept>
#include <utility>

#include "base/io/task_group.hpp"
#include "base/text.hpp"
#include "config/own_address.hpp"
#include "daemon/gossip/gossip_module.hpp"
#include "daemon/health/health.hpp"
#include "daemon/lifecycle/validate.hpp"
#include "edge/io/port_probe.hpp"
#include "host/assigned_addresses.hpp"

namespace muster::daemon {
namespace {

/// The interval of checks while an address is missing or a move is pending.
constexpr Duration kAddressRetryInterval{1'000};

std::vector<IpAddress> missing_node_addresses(const Config& config,
                                              host::AssignedAddresses& assigned) {
  std::vector<IpAddress> missing = config.node.addresses();
  std::erase_if(missing, [&](const IpAddress& address) { return assigned.interface_of(address); });
  return missing;
}

/// Skips dns.listen, which often lists a floating address. For the same reason, an address of the
/// ingress may be absent if the host's ip_nonlocal_bind lets HAProxy listen on it.
std::vector<std::string> missing_listeners(const Config& config,
                                           host::AssignedAddresses& assigned) {
  std::vector<std::string> missing;
  for (const config::Listener& listener : config.listeners) {
    if (listener.kind == config::Listener::Kind::dns) continue;
    const auto& address = listener.address;
    if (!address || address->is_unspecified() || assigned.interface_of(*address)) continue;
    if (listener.is_ingress() && !edge::probe_bind(*address, std::nullopt)) continue;
    std::string text = listener.is_ingress() ? address->to_string() + " (edge.address)"
                                             : to_string(Endpoint{*address, listener.first}) +
                                                   " (" + listener.key + ')';
    if (std::ranges::count(missing, text) == 0) missing.push_back(std::move(text));
  }
  return missing;
}

}  // namespace

void check_address(const AddressHealth& health, HealthReport& report) {
  if (!health.move_error.empty()) return report.fail("address", health.move_error, Gate::closed);
  if (!health.missing.empty()) {
    const auto to_text = [](const IpAddress& address) { return address.to_string(); };
    return report.fail("address",
                       "No interface has the node address " + join(health.missing, ", ", to_text) +
                           (health.configured ? "; assign the address, or correct node.address "
                                                "and restart the daemon"
                                              : "; check the network interface and DHCP"),
                       Gate::closed);
  }
  if (health.missing_listeners.empty()) return;
  report.warn("address", "No interface has the listen address " +
                             some_of(health.missing_listeners, kMaxListed) +
                             "; assign the address, or correct the key and restart the daemon");
}

AddressModule::AddressModule(Runtime& runtime, const GossipModule& gossip, AddressPolicy& policy)
    : runtime_{runtime}, gossip_{gossip}, policy_{policy} {
  health_.configured = runtime.config.node.v4 || runtime.config.node.v6;
  // This must precede the other modules' attempts to use the addresses.
  if (auto assigned = host::AssignedAddresses::read()) {
    missing_at_start_ = missing_node_addresses(runtime.config, *assigned);
  }
}

void AddressModule::start(TaskGroup& tasks) {
  if (!runtime_.config.node.own()) {
    spdlog::info("address: this host has no route to other nodes yet; waiting for one");
  }
  tasks.spawn(
      runtime_.checks.repeat({"address", AddressPolicy::kRecheckInterval, {HostEvent::address}},
                             [this](CheckRun& run) { return watch(run); }));
}

asio::awaitable<void> AddressModule::watch(CheckRun& run) {
  const Config& config = runtime_.config;
  AddressPolicy::Current current{config.node.own(), {}, gossip_.has_peers()};
  bool has_addresses = false;
  // Not on the checks' thread, where a lost address makes the self-test wait for its timeouts.
  run.run_here([&] {
    auto assigned = host::AssignedAddresses::read();
    if (!assigned) return;
    has_addresses = true;
    health_.missing = missing_node_addresses(config, *assigned);
    health_.missing_listeners = missing_listeners(config, *assigned);
    if (current.address) current.interface = assigned->interface_of(*current.address);
  });
  if (!has_addresses) {
    run.fail();
  } else if (health_.configured) {
    follow_configured_address();
  } else {
    auto following = follow_detected_address(current);
    co_await std::move(following);
  }
  if (!current.interface || !health_.missing.empty() || !health_.missing_listeners.empty() ||
      !missing_at_start_.empty() || policy_.has_candidate()) {
    run.repeat_in(kAddressRetryInterval);
  }
}

/// A configured address never changes, but it may have been missing when the modules started.
void AddressModule::follow_configured_address() {
  health_.move_error.clear();
  const auto arrived = std::ranges::find_if(missing_at_start_, [this](const IpAddress& address) {
    return std::ranges::find(health_.missing, address) == health_.missing.end();
  });
  if (arrived == missing_at_start_.end() || !policy_.may_restart(Clock::now())) return;
  restart_with(runtime_.config, *arrived);
}

asio::awaitable<void> AddressModule::follow_detected_address(AddressPolicy::Current current) {
  if (!policy_.needs_detection(current, Clock::now())) {
    health_.move_error.clear();
    co_return;
  }
  auto detecting =
      host::detect_own_address(config::route_targets(runtime_.config), host::kLookupTimeout, {});
  const std::optional<host::OwnAddress> found = co_await std::move(detecting);
  const auto state = co_await asio::this_coro::cancellation_state;
  if (state.cancelled() != asio::cancellation_type::none) co_return;
  std::optional<AddressPolicy::Detected> detected;
  if (auto assigned = host::AssignedAddresses::read(); assigned && found) {
    detected = {found->address, assigned->interface_of(found->address), found->from_target};
  }
  health_.move_error.clear();
  if (!policy_.should_move(current, detected, Clock::now()) || !detected) co_return;
  Config next = runtime_.config;
  next.node.found = detected->address;
  restart_with(std::move(next), detected->address);
}

/// A daemon that could not start again keeps running instead, because it still serves DNS.
void AddressModule::restart_with(Config next, const IpAddress& address) {
  try {
    config::check_address_conflicts(next);
    const auto fail = [](const std::string& reason) { throw Unavailable{reason}; };
    try_start(next, fail);
    try_listeners(runtime_.config, next, fail);
  } catch (const std::runtime_error& error) {  // ConfigError or Unavailable
    health_.move_error =
        "The daemon cannot move to the node address " + address.to_string() + ": " + error.what();
    return;
  }
  const auto previous = runtime_.config.node.found;
  if (previous) {
    spdlog::warn("address: the node address changed from {} to {}; restarting",
                 previous->to_string(), address.to_string());
  } else {
    spdlog::info("address: the node address {} is now assigned; restarting", address.to_string());
  }
  policy_.record_restart(Clock::now());
  runtime_.restart_with(std::move(next));
}

void AddressModule::check_health(HealthReport& report) {
  check_address(health_, report);
}

}  // namespace muster::daemon
