#include "base/vxlan.hpp"

#include <cstddef>

#include "base/hash.hpp"

namespace muster::vxlan {

Mac tunnel_mac(const IpAddress& node) {
  constexpr std::uint8_t kLocal = 0x02;  // locally administered, unicast
  if (node.is_v4()) {
    const IpAddress::V4 low = node.v4();
    return {kLocal, 'v', low[0], low[1], low[2], low[3]};
  }
  const std::uint64_t hash = fnv1a64(node.octets());
  Mac mac{kLocal | 0x04};
  for (std::size_t i = 1; i < mac.size(); ++i) {
    mac[i] = static_cast<std::uint8_t>(hash >> (8 * (i + 2)));
  }
  return mac;
}

std::uint32_t tunnel_overhead(Family underlay) noexcept {
  constexpr std::uint32_t kOverV4 = 50;
  constexpr std::uint32_t kOverV6 = 70;
  return underlay == Family::v4 ? kOverV4 : kOverV6;
}

}  // namespace muster::vxlan
