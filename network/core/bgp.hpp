#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/endpoint.hpp"

/// The definitions that the daemon and BIRD's configuration share.
namespace muster::network {

/// A router with which this node has a BGP session.
struct BgpPeer {
  IpAddress address;
  std::string interface = {};  // set only for an IPv6 link-local address

  /// Accepts a unicast address, or an IPv6 link-local address with its interface: `fe80::1%eth0`.
  static std::optional<BgpPeer> parse(std::string_view text);
  std::string to_string() const;
  friend bool operator==(const BgpPeer&, const BgpPeer&) = default;
};

/// Describes the text that BgpPeer::parse() accepts.
inline constexpr std::string_view kBgpPeerSyntax =
    R"(the IP address of a router, like "10.0.0.254" or "fe80::1%eth0")";

/// Returns the address on `lo` that makes BIRD announce the VIP range of `family`. The daemon
/// renews the address while the node serves that range. The kernel deletes it after
/// kVipLeaseLifetime, so the announcement ends even if the daemon is dead.
///
/// Both addresses are IPv4, because IPv6 has no host scope, which keeps them out of source address
/// selection. Deployed BIRD configurations contain them, so they must never change.
IpAddress vip_lease_address(Family family);

/// The routing table in which BIRD records the VIP ranges of its configuration, as unreachable
/// routes. No rule refers to it. The daemon reads it, because it has no access to BIRD.
inline constexpr std::uint32_t kBirdRangeTable = 30061;

/// Longer than a daemon restart, and shorter than most deployments that replace all backends.
inline constexpr std::chrono::seconds kVipLeaseLifetime{15};

}  // namespace muster::network
