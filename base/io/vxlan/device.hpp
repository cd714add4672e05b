#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "base/io/netlink.hpp"
#include "base/result.hpp"
#include "base/vxlan.hpp"

/// Creates and repairs a VXLAN device that learns no addresses. Errors are the kernel's.
namespace muster::vxlan {

struct DeviceSpec {
  std::string_view name;
  std::uint32_t vni = 0;
  IpAddress self;  // the local tunnel endpoint
  std::uint16_t port = 0;
  std::uint32_t mtu = 0;
  Mac mac{};
  /// Makes routers report the path MTU instead of fragmenting the encapsulated packets.
  bool dont_fragment = false;
  /// Carries the packet mark in the VXLAN header.
  bool group_policy = false;
};

struct Device {
  std::uint32_t index = 0;
  bool has_changed = false;
};

/// Creates the device, updates it, or replaces it if an immutable attribute differs. A change of
/// the MAC address flushes the neighbor entries.
Result<Device> reconcile_device(netlink::Socket& socket, const DeviceSpec& spec);

}  // namespace muster::vxlan
