#pragma once

#include <array>
#include <compare>
#include <cstdint>

#include "base/endpoint.hpp"

/// The definitions that the VXLAN tunnels of the overlay and of direct return share.
namespace muster::vxlan {

using Mac = std::array<std::uint8_t, 6>;

/// Returns the MAC address of a node's tunnel device. It is derived from the node's address, so it
/// needs no announcement and survives reboots.
Mac tunnel_mac(const IpAddress& node);

/// Returns the encapsulation overhead in bytes: Ethernet, VXLAN, UDP and IP.
std::uint32_t tunnel_overhead(Family underlay) noexcept;

/// Maps a next hop to a MAC address.
struct Neighbor {
  IpAddress address;
  Mac mac{};
  friend auto operator<=>(const Neighbor&, const Neighbor&) = default;
};
/// Maps a MAC address to the node that receives its packets (an FDB entry).
struct FdbEntry {
  Mac mac{};
  IpAddress node;
  friend auto operator<=>(const FdbEntry&, const FdbEntry&) = default;
};

}  // namespace muster::vxlan
