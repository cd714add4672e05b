#include "dns/core/cookie.hpp"

#include <algorithm>
#include <sodium/crypto_shorthash_siphash24.h>
#include <sodium/utils.h>

namespace muster::dns {
namespace {

constexpr std::size_t kMaxAddress = 16;
constexpr std::size_t kHashAt = 8;  // version, three reserved octets, four of time, then the hash
constexpr std::size_t kTimeAt = 4;

using CookieHash = std::array<std::byte, crypto_shorthash_siphash24_BYTES>;

// Client cookie, then the server cookie up to its hash, then the address (RFC 9018 §4.4).
CookieHash hash_of(const Cookies::Secret& secret, std::span<const std::byte> client,
                   std::span<const std::byte> head, std::span<const std::byte> address) {
  std::array<std::byte, Cookies::kClientSize + kHashAt + kMaxAddress> data{};
  auto end = std::copy(client.begin(), client.end(), data.begin());
  end = std::copy(head.begin(), head.end(), end);
  end = std::copy_n(address.begin(), std::min(address.size(), kMaxAddress), end);
  CookieHash hash{};
  crypto_shorthash_siphash24(reinterpret_cast<unsigned char*>(hash.data()),
                             reinterpret_cast<const unsigned char*>(data.data()),
                             static_cast<std::size_t>(end - data.begin()),
                             reinterpret_cast<const unsigned char*>(secret.data()));
  return hash;
}

}  // namespace

std::array<std::byte, Cookies::kServerSize> Cookies::make(std::span<const std::byte> client,
                                                          std::span<const std::byte> address,
                                                          std::uint32_t now) const noexcept {
  std::array<std::byte, kServerSize> out{};
  out[0] = std::byte{1};
  for (unsigned i = 0; i < 4; ++i) {
    out[kTimeAt + i] = static_cast<std::byte>(now >> (24 - 8 * i) & 0xFF);
  }
  std::ranges::copy(hash_of(secret_, client, std::span{out}.first(kHashAt), address),
                    out.begin() + kHashAt);
  return out;
}

bool Cookies::valid(std::span<const std::byte> client, std::span<const std::byte> server,
                    std::span<const std::byte> address, std::uint32_t now) const noexcept {
  if (server.size() != kServerSize || server[0] != std::byte{1}) return false;
  std::uint32_t made = 0;
  for (unsigned i = 0; i < 4; ++i) {
    made = made << 8 | std::to_integer<std::uint32_t>(server[kTimeAt + i]);
  }
  // Serial number arithmetic (RFC 1982), as RFC 9018 §4.3 wants it.
  const auto age = static_cast<std::int32_t>(now - made);
  if (age > static_cast<std::int32_t>(kMaxAge) || age < -static_cast<std::int32_t>(kMaxAhead)) {
    return false;
  }
  const CookieHash expected = hash_of(secret_, client, server.first(kHashAt), address);
  // The comparison takes constant time, so that it does not reveal how many bytes match.
  return sodium_memcmp(expected.data(), server.data() + kHashAt, expected.size()) == 0;
}

}  // namespace muster::dns
