#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/steady_timer.hpp>

#include "base/io/named_pool.hpp"
#include "base/io/nft/table_watch.hpp"
#include "base/member.hpp"
#include "daemon/runtime.hpp"
#include "lb/io/relay/relay.hpp"

namespace muster::daemon {

class ClusterState;
class GossipModule;
class LbModule;

/// Direct return (ADR 020): plans what this node relays, applies the plan on a separate thread, and
/// advertises whether this node can relay.
class DirectReturnModule final : public Module {
 public:
  DirectReturnModule(Runtime& runtime, const ClusterState& state, GossipModule& gossip,
                     LbModule& lb);

  /// Adopts the kernel state of the previous run, or removes it if lb.direct_return is off. Call it
  /// before gossip starts, so that other nodes see no change during a restart.
  void take_over_kernel();
  void start(TaskGroup& tasks) override;
  void poll() override;
  void reload() override { wake(); }
  void check_health(HealthReport& report) override;

  /// Returns why outside clients must not enter at this node, or an empty string.
  std::string obstacle() const;
  /// Returns the local end of the tunnel, once it is selected.
  const std::optional<IpAddress>& address() const noexcept { return self_; }

 private:
  bool may_program() const;
  void adopt(const lb::relay::Relay::Inherited& inherited);
  bool has_ipv6_clients() const;
  void read_members();
  /// Returns nothing if this node has no IPv4 address.
  std::optional<lb::relay::RelaySpec> make_spec();
  void set_obstacle(lb::relay::Obstacle obstacle);
  void wake();
  asio::awaitable<void> reconcile();
  asio::awaitable<void> run();
  asio::awaitable<void> watch_tables(nft::TableWatch watch);

  Runtime& runtime_;
  const ClusterState& state_;
  GossipModule& gossip_;
  LbModule& lb_;
  lb::relay::ByFamily<lb::ReturnPlanner> planners_;
  std::optional<lb::relay::Relay> relay_;  // after start(), only `thread_` uses it
  std::optional<NamedPool> thread_;
  asio::steady_timer pause_{runtime_.context};

  std::optional<IpAddress> self_;
  std::shared_ptr<const void> member_list_;  // the source of the next four
  lb::relay::ByFamily<std::map<IpAddress, bool>> can_relay_;
  std::set<IpAddress> stopped_;
  lb::relay::ByFamily<std::set<IpAddress>> members_;
  bool has_previous_release_ = false;

  std::optional<lb::relay::RelaySpec> applied_;  // the input of the last run
  lb::relay::Recheck recheck_;
  bool is_due_ = true;
  bool has_firewall_changed_ = false;  // since the last poll()
  TimePoint due_at_{};                 // even without a change
  bool is_inherited_ = false;          // the kernel relays for the previous run
  bool is_conntrack_liberal_ = false;
  lb::relay::Obstacle obstacle_;
  Duration batch_time_{};  // the pause after the last run
};

/// Returns the IPv4 addresses that a node may use for its end of the tunnel.
std::vector<IpAddress> tunnel_addresses(const Member& member, const ClusterState& state);

/// `error` is the reason why this node cannot relay, or empty.
void check_direct_return(const std::string& error, HealthReport& report);

}  // namespace muster::daemon
