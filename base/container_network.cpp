#include "base/container_network.hpp"

namespace muster {

Prefix subnet6_of(const Prefix& subnet6, const Prefix& subnet) {
  constexpr std::size_t kPrefixBytes = 8;
  constexpr std::uint8_t kLength = 80;
  IpAddress::V6 bytes = subnet6.address.v6();
  const IpAddress::V4 v4 = subnet.address.v4();
  bytes[kPrefixBytes] = v4[1];
  bytes[kPrefixBytes + 1] = v4[2];
  return {IpAddress{bytes}, kLength};
}

}  // namespace muster
