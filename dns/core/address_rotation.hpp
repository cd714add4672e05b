#pragma once

#include <cstddef>
#include <cstdint>
#include <span>

#include "dns/core/reply.hpp"

namespace muster::dns {

/// Rotates the A or AAAA records in copies of one cached response, because most clients connect to
/// the first address. Only the addresses move, so names and signatures stay valid.
class AddressRotation {
 public:
  AddressRotation() = default;
  /// Finds the consecutive addresses of one name that answer the question. `shape` is
  /// walk_reply(response), and `seed` selects the first rotation.
  AddressRotation(std::span<const std::byte> response, const ReplyShape& shape, std::uint32_t seed);

  /// Returns false if there are fewer than two addresses.
  bool has_effect() const noexcept { return count_ > 1; }

  /// Writes the next rotation into `copy`, which has the first `records` records of `response`.
  void rotate(const std::byte* response, const ReplyShape& shape, std::size_t records,
              std::byte* copy) noexcept;

 private:
  std::uint16_t first_ = 0;  // an index into ReplyShape::ttl_offsets
  std::uint16_t count_ = 0;
  std::uint32_t phase_ = 0;  // the current rotation, as a fraction of 2^32
};

}  // namespace muster::dns
