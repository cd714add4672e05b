#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/endpoint.hpp"
#include "base/prefix.hpp"
#include "base/result.hpp"
#include "network/core/tunnel_plan.hpp"

/// Decodes DC/OS's `/overlay-master/state`: each agent's subnet and tunnel MAC address. These
/// suffice to interoperate, because both tunnels use the same VNI and port.
namespace muster::network {

inline constexpr std::string_view kOverlayStatePath = "/overlay-master/state";
inline constexpr std::size_t kMaxOverlayStateBytes = std::size_t{64} << 20;

struct OverlaySubnet {
  std::string network;
  Prefix subnet;
  IpAddress node;
  Mac mac{};
  friend bool operator==(const OverlaySubnet&, const OverlaySubnet&) = default;
};

/// Returns all IPv4 subnets, or an error message.
Result<std::vector<OverlaySubnet>, std::string> decode_overlay_state(std::string_view text);

/// Parses a MAC address like `70:b3:d5:80:00:02`.
std::optional<Mac> parse_mac(std::string_view text) noexcept;

}  // namespace muster::network
