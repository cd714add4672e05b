#pragma once

#include <algorithm>
#include <array>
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

/// The part of a RelaySpec that each address family has.
struct FamilySpec {
  std::vector<Prefix> clients = {};     // the ranges of lb.outside
  std::vector<Prefix> containers = {};  // the ranges of the overlay networks
  std::set<IpAddress> members = {};     // the addresses of all nodes
  ReturnPlan plan = {};
  friend bool operator==(const FamilySpec&, const FamilySpec&) = default;
};

template <class T>
struct ByFamily {
  T v4;
  T v6;
  auto& operator[](this auto& self, Family family) {
    return family == Family::v4 ? self.v4 : self.v6;
  }
  friend bool operator==(const ByFamily&, const ByFamily&) = default;
};
inline constexpr std::array kBothFamilies{Family::v4, Family::v6};

struct RelaySpec {
  IpAddress self;                    // the local tunnel endpoint
  std::set<IpAddress> senders = {};  // the nodes that may send to the tunnel
  ByFamily<FamilySpec> families = {};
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
  /// Why the node cannot relay IPv6, although it has IPv6 clients. This does not affect IPv4.
  std::string ipv6_cause = {};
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

  struct InheritedTable {
    std::set<Vip> services;
    std::set<Vip> direct;
    std::optional<AddressNodes> occupied;  // nothing if release 0.9.0 wrote the table
  };
  struct Inherited {
    ByFamily<std::optional<InheritedTable>> tables;  // that of IPv4 is always set
    std::set<IpAddress> nodes;
    std::set<IpAddress> senders;
  };
  /// Returns what a previous run relays, or nothing unless it has left the device and the table.
  /// Blocks a device that has lost its table.
  std::optional<Inherited> adopt();

  Obstacle reconcile(const RelaySpec& spec, Recheck recheck, TimePoint now);
  /// Returns when reconcile() has work to do even without a change.
  TimePoint next_due() const { return std::min(tables_.v4.next_due(), tables_.v6.next_due()); }

  /// Identifies this object's own nftables changes; see netlink::Socket.
  std::vector<std::uint32_t> table_ports() const { return {tables_.v4.port(), tables_.v6.port()}; }

 private:
  Relay(netlink::Socket routes, netlink::Socket ipv4_table, netlink::Socket ipv6_table)
      : tunnel_{std::move(routes)},
        tables_{{std::move(ipv4_table), Family::v4}, {std::move(ipv6_table), Family::v6}} {}
  std::optional<InheritedTable> adopt_table(Family family);
  std::string inspect_host(const RelaySpec& spec);
  std::string find_ipv6_obstacle(const FamilySpec& spec);
  ReturnTableReconciler::Wanted wanted_table(const RelaySpec& spec, Family family) const;
  std::string apply(const RelaySpec& spec, Recheck recheck, TimePoint now);

  ReturnTunnel tunnel_;
  ByFamily<ReturnTableReconciler> tables_;
  std::optional<ByFamily<RuleSettings>> host_;  // only the settings that describe the host
  std::set<std::uint32_t> refresh_times_;       // only grows, because a read can miss a policy
  std::uint32_t mtu_ = 0;
  bool has_client_route_ = true;
  bool has_ipv6_modules_ = false;
  std::string ipv6_host_obstacle_;
  std::string ipv6_tunnel_obstacle_;
  ByFamily<bool> had_services_{};                            // at the last check of the firewall
  std::optional<ByFamily<std::string>> firewall_obstacles_;  // nothing until the first check
};

/// If the table is missing, as after a flush, installs one that drops the tunnel's packets, and for
/// a few seconds the unknown TCP segments to the addresses of `spec`. The load balancer would
/// otherwise send those to a backend, which resets them. Relay::reconcile() replaces the table.
///
/// `spec` may be null. This is fast enough for the control thread. Errors are the kernel's.
Result<void> hold_packets_if_flushed(const RelaySpec* spec);

/// Removes the device and the tables. Returns a description of each removed object.
Result<std::vector<std::string>> remove_from_kernel();

}  // namespace muster::lb::relay
