#pragma once

#include <cstddef>
#include <cstdint>
#include <span>

namespace muster::dns {

/// Two octets in network order, which must be there.
constexpr std::uint16_t at16(std::span<const std::byte> from, std::size_t at) noexcept {
  return static_cast<std::uint16_t>(std::to_integer<unsigned>(from[at]) << 8 |
                                    std::to_integer<unsigned>(from[at + 1]));
}

/// Room for two octets must be there.
inline void write16(std::byte* at, std::size_t value) noexcept {
  at[0] = static_cast<std::byte>(value >> 8 & 0xFF);
  at[1] = static_cast<std::byte>(value & 0xFF);
}

// The offsets of the record counts in the header (RFC 1035 §4.1.1).
inline constexpr std::size_t kAnswersAt = 6;
inline constexpr std::size_t kAuthorityAt = 8;
inline constexpr std::size_t kAdditionalAt = 10;

// A rendered record: before its data (owner pointer, TYPE, CLASS, TTL, RDLENGTH), and a SOA's
// serial.
inline constexpr std::size_t kFixedSize = 12;
inline constexpr std::size_t kSoaSerialFromEnd = 20;

}  // namespace muster::dns
