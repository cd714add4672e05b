#pragma once

#include <cstdint>
#include <optional>

#include "base/endpoint.hpp"

namespace muster::nft {

/// The family of a table: `ip`, `ip6`, or `inet`, which sees the packets of both.
class TableFamily {
 public:
  // NOLINTNEXTLINE(google-explicit-constructor): each address family is also a table family
  TableFamily(Family family) noexcept : family_{family} {}
  static TableFamily inet() noexcept { return {}; }

  /// Returns the NFPROTO_* constant.
  std::uint8_t number() const noexcept;

 private:
  TableFamily() = default;

  std::optional<Family> family_;
};

}  // namespace muster::nft
