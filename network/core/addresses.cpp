#include "network/core/addresses.hpp"

#include <algorithm>
#include <array>

#include "base/hex.hpp"
#include "base/text.hpp"

namespace muster::network {
namespace {

constexpr std::string_view kNamePrefix = "mu";
constexpr std::size_t kNameSize = kNamePrefix.size() + 8;

}  // namespace

std::uint32_t v4_to_number(const IpAddress& v4) noexcept {
  std::uint32_t number = 0;
  for (const std::uint8_t byte : v4.v4()) number = number << 8 | byte;
  return number;
}

IpAddress v4_from_number(std::uint32_t number) noexcept {
  IpAddress::V4 bytes{};
  for (std::size_t i = bytes.size(); i > 0; number >>= 8) {
    bytes[--i] = static_cast<std::uint8_t>(number & 0xFF);
  }
  return IpAddress{bytes};
}

IpAddress node_address(const Prefix& subnet) noexcept {
  if (subnet.address.is_v4()) return v4_from_number(v4_to_number(subnet.address) + 1);
  IpAddress::V6 bytes = subnet.address.v6();
  bytes.back() |= 1;
  return IpAddress{bytes};
}

AddressRange container_range(const Prefix& subnet, bool docker) noexcept {
  const std::uint32_t start = v4_to_number(subnet.address);
  const std::uint32_t size = 1U << (32U - subnet.length - (docker ? 1U : 0U));
  // Excludes the network address, the node's address and the broadcast address.
  return {start + 2, start + size - 2};
}

Prefix docker_half(const Prefix& subnet) noexcept {
  const auto length = static_cast<std::uint8_t>(subnet.length + 1);
  return {v4_from_number(v4_to_number(subnet.address) + (1U << (32U - length))), length};
}

Prefix docker_half6(const Prefix& subnet6, const Prefix& half) noexcept {
  constexpr std::uint8_t kPrefixBits = 128 - 32;
  return {container_address6(subnet6, half.address),
          static_cast<std::uint8_t>(kPrefixBits + half.length)};
}

IpAddress container_address6(const Prefix& subnet6, const IpAddress& v4) noexcept {
  IpAddress::V6 bytes = subnet6.address.v6();
  const IpAddress::V4 low = v4.v4();
  std::copy(low.begin(), low.end(), bytes.end() - low.size());
  return IpAddress{bytes};
}

IpAddress embedded_v4(const IpAddress& address) noexcept {
  if (address.is_v4()) return address;
  IpAddress::V4 bytes{};
  std::copy_n(address.v6().end() - bytes.size(), bytes.size(), bytes.begin());
  return IpAddress{bytes};
}

std::string container_interface(const IpAddress& v4) {
  return std::string{kNamePrefix} + to_hex(v4.v4());
}

std::optional<IpAddress> parse_container_interface(std::string_view interface) noexcept {
  if (interface.size() != kNameSize || !interface.starts_with(kNamePrefix)) return std::nullopt;
  const std::string_view digits = interface.substr(kNamePrefix.size());
  const auto number = parse_number<std::uint32_t>(digits, 16);
  if (!number || digits.find_first_of("ABCDEF") != std::string_view::npos) return std::nullopt;
  return v4_from_number(*number);
}

}  // namespace muster::network
