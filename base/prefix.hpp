#pragma once

#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/endpoint.hpp"

namespace muster {

/// A CIDR prefix. The bits of `address` beyond `length` are zero.
struct Prefix {
  IpAddress address;
  std::uint8_t length = 0;
  /// Parses `11.0.0.0/8`, `fd00::/8` or a single address. Rejects an address with host bits set.
  static std::optional<Prefix> parse(std::string_view text);
  static Prefix whole(const IpAddress& address);  // the /32 or /128 of this address
  bool contains(const IpAddress& other) const noexcept;
  IpAddress last() const noexcept;
  std::string to_string() const;
  friend auto operator<=>(const Prefix&, const Prefix&) = default;
};

}  // namespace muster
