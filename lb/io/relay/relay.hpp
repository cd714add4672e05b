#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/prefix.hpp"
#include "base/result.hpp"
#include "base/time.hpp"
#include "lb/core/direct_return.hpp"
#include "lb/io/relay/return_table.hpp"
#include "lb/io/relay/return_tunnel.hpp"

namespace muster::lb::relay {

struct RelaySpec {
  IpAddress self;                       // the local tunnel endpoint
  std::vector<Prefix> clients = {};     // the IPv4 ranges of lb.outside
  std::vector<Prefix> containers = {};  // the IPv4 ranges of the overlay networks
  std::set<IpAddress> members = {};     // all nodes
  std::set<IpAddress> senders = {};     // those that may send to the tunnel
  ReturnPlan plan = {};
  friend bool operator==(const RelaySpec&, const RelaySpec&) = default;
};

/// The parts of the kernel's state that another program may have changed.
struct Recheck {
  bool host = false;  // the device, the uplinks and the sysctls
  bool tables = false;
  bool firewall = false;
};

/// Why a node cannot relay.
struct Obstacle {
  std::string cause = {};  // empty if there is none
  /// The kernel has the tunnel and the rules, so the node still works as a masquerading entry node.
  bool can_masquerade = false;
  friend bool operator==(const Obstacle&, const Obstacle&) = default;
};

/// Reconciles the kernel's part of direct return: the tunnel and the nftables tables. Both keep
/// working while no daemon runs.
///
/// Blocks on the kernel, so only open() and adopt() belong on the control thread. Not thread-safe.
class Relay {
 public:
  /// Errors are the kernel's.
  static Result<Relay> open();

  struct Inherited {
    std::set<Vip> services;
    std::set<Vip> direct;
    std::set<IpAddress> nodes;
    std::set<IpAddress> senders;
  };
  /// Returns what a previous run relays, or nothing unless it has left the device and the table.
  /// Blocks a device that has lost its table.
  std::optional<Inherited> adopt();

  Obstacle reconcile(const RelaySpec& spec, Recheck recheck, TimePoint now);
  /// Returns when reconcile() has work to do even without a change.
  TimePoint next_due() const { return tables_.next_due(); }

  /// Identifies this object's own nftables changes; see netlink::Socket.
  std::uint32_t table_port() const noexcept { return tables_.port(); }

 private:
  Relay(netlink::Socket routes, netlink::Socket tables)
      : tunnel_{std::move(routes)}, tables_{std::move(tables)} {}
  std::string inspect_host(const RelaySpec& spec);
  std::string apply(const RelaySpec& spec, Recheck recheck, TimePoint now);

  ReturnTunnel tunnel_;
  ReturnTables tables_;
  std::optional<RuleSettings> host_;  // only the settings that describe the host
  std::uint32_t mtu_ = 0;
  bool has_client_route_ = true;
  bool had_services_ = false;                     // at the last check of the firewall
  std::optional<std::string> firewall_obstacle_;  // nothing until the first check
};

/// If the table is missing, as after a flush, installs one that drops the tunnel's packets, and for
/// a few seconds the unknown TCP segments to the addresses of `plan`. The load balancer would
/// otherwise send those to a backend, which resets them. Relay::reconcile() replaces the table.
///
/// This is fast enough for the control thread. Errors are the kernel's.
Result<void> hold_packets_if_flushed(const ReturnPlan& plan);

/// Removes the device and the tables. Returns a description of each removed object.
Result<std::vector<std::string>> remove_from_kernel();

}  // namespace muster::lb::relay
