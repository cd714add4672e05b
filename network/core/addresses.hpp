#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/endpoint.hpp"
#include "base/prefix.hpp"

/// The layout of a node's subnets. Allocations are not stored: a container's address is encoded in
/// the name of its interface, so the kernel records which addresses are in use.
namespace muster::network {

/// An inclusive range of IPv4 addresses, as numbers.
struct AddressRange {
  std::uint32_t first = 0;
  std::uint32_t last = 0;
  std::uint32_t size() const noexcept { return last - first + 1; }
  friend bool operator==(const AddressRange&, const AddressRange&) = default;
};

/// Convert between an IPv4 address and its value in host byte order.
std::uint32_t v4_to_number(const IpAddress& v4) noexcept;
IpAddress v4_from_number(std::uint32_t number) noexcept;

/// The longest prefix of a node's subnet, which leaves 8 addresses.
inline constexpr std::uint8_t kMaxPrefixLength = 29;
/// Half of a node's IPv6 subnet must have room for an embedded IPv4 address.
inline constexpr std::uint8_t kMaxPrefixLength6 = 95;

/// Returns the node's address in a subnet: the first host address, which is the containers'
/// gateway.
IpAddress node_address(const Prefix& subnet) noexcept;

/// Returns the addresses that muster-cni allocates. With `docker`, the upper half is excluded.
AddressRange container_range(const Prefix& subnet, bool docker) noexcept;

/// Return Docker's half of a subnet, and the corresponding part of the node's IPv6 subnet.
Prefix docker_half(const Prefix& subnet) noexcept;
Prefix docker_half6(const Prefix& subnet6, const Prefix& half) noexcept;

/// A container's IPv6 address ends in its IPv4 address, so one reservation covers both.
IpAddress container_address6(const Prefix& subnet6, const IpAddress& v4) noexcept;
/// The IPv4 address of the container that has `address`, of either family.
IpAddress embedded_v4(const IpAddress& address) noexcept;

/// Returns the name of the node's end of a container's link: `mu09000105` for 9.0.1.5.
std::string container_interface(const IpAddress& v4);
/// The inverse of container_interface(). Empty if the name is not that of a container interface.
std::optional<IpAddress> parse_container_interface(std::string_view interface) noexcept;

}  // namespace muster::network
