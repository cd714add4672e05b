#include "dns/core/address_rotation.hpp"

#include <algorithm>
#include <cstring>

#include "base/byte_reader.hpp"
#include "dns/core/octets.hpp"

namespace muster::dns {
namespace {

// The distances of a record's fields from its TTL (RFC 1035 §4.1.3).
constexpr std::size_t kTypeBeforeTtl = 4;
constexpr std::size_t kClassBeforeTtl = 2;
constexpr std::size_t kLengthAfterTtl = 4;
constexpr std::size_t kDataAfterTtl = 6;

constexpr std::size_t kIpv4Bytes = 4;
constexpr std::size_t kIpv6Bytes = 16;

/// 2^32 divided by the golden ratio. Steps of this size spread the rotations evenly, even for a
/// client that uses only every second response.
constexpr std::uint32_t kPhaseStep = 0x9E3779B9;

/// Returns the owner name of a record as it is written, which may be a compression pointer.
std::span<const std::byte> encoded_owner(std::span<const std::byte> response,
                                         const ReplyShape& shape, std::size_t record) {
  std::size_t start = shape.question_end;
  if (record > 0) {
    const std::size_t previous = shape.ttl_offsets[record - 1];
    start = previous + kDataAfterTtl + at16(response, previous + kLengthAfterTtl);
  }
  return response.subspan(start, shape.ttl_offsets[record] - kTypeBeforeTtl - start);
}

bool is_same_name(std::span<const std::byte> response, std::span<const std::byte> first,
                  std::span<const std::byte> second) {
  if (std::ranges::equal(first, second)) return true;
  ByteReader first_reader{response};
  ByteReader second_reader{response};
  first_reader.take(static_cast<std::size_t>(first.data() - response.data()));
  second_reader.take(static_cast<std::size_t>(second.data() - response.data()));
  const auto first_name = Name::decode(response, first_reader);
  const auto second_name = Name::decode(response, second_reader);
  return first_name && second_name && *first_name == *second_name;
}

/// Fills the first `wanted` of `count` records, starting with the address of the record `source`.
/// The constant size turns each copy into one move.
template <std::size_t AddressBytes>
void copy_addresses(const std::byte* response, const std::uint16_t* ttl_offsets, std::size_t count,
                    std::size_t source, std::size_t wanted, std::byte* copy) noexcept {
  for (std::size_t i = 0; i < wanted; ++i) {
    std::memcpy(copy + ttl_offsets[i] + kDataAfterTtl,
                response + ttl_offsets[source] + kDataAfterTtl, AddressBytes);
    if (++source == count) source = 0;
  }
}

}  // namespace

AddressRotation::AddressRotation(std::span<const std::byte> response, const ReplyShape& shape,
                                 std::uint32_t seed)
    : phase_{seed} {
  if (shape.answers < 2 || (shape.qtype != type::kA && shape.qtype != type::kAaaa)) return;
  const std::size_t address_bytes = shape.qtype == type::kA ? kIpv4Bytes : kIpv6Bytes;
  const auto is_address = [&](std::size_t record) {
    const std::size_t ttl_at = shape.ttl_offsets[record];
    return at16(response, ttl_at - kTypeBeforeTtl) == shape.qtype &&
           at16(response, ttl_at - kClassBeforeTtl) == kClassIn &&
           at16(response, ttl_at + kLengthAfterTtl) == address_bytes;
  };
  const std::size_t answers = std::min<std::size_t>(shape.answers, shape.ttl_offsets.size());
  while (first_ < answers && !is_address(first_)) ++first_;
  for (std::size_t record = first_; record < answers && is_address(record); ++record) {
    const auto owner = encoded_owner(response, shape, record);
    if (!is_same_name(response, encoded_owner(response, shape, first_), owner)) break;
    ++count_;
  }
}

void AddressRotation::rotate(const std::byte* response, const ReplyShape& shape,
                             std::size_t records, std::byte* copy) noexcept {
  if (records <= first_) return;
  phase_ += kPhaseStep;
  const auto source = static_cast<std::size_t>(std::uint64_t{phase_} * count_ >> 32);
  const std::size_t wanted = std::min<std::size_t>(count_, records - first_);
  const std::uint16_t* const ttl_offsets = shape.ttl_offsets.data() + first_;
  if (shape.qtype == type::kA) {
    copy_addresses<kIpv4Bytes>(response, ttl_offsets, count_, source, wanted, copy);
  } else {
    copy_addresses<kIpv6Bytes>(response, ttl_offsets, count_, source, wanted, copy);
  }
}

}  // namespace muster::dns
