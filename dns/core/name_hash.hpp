#pragma once

#include <bit>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string_view>

namespace muster::dns {

namespace detail {

inline std::uint64_t mix(std::uint64_t state, std::uint64_t octets) noexcept {
  __extension__ using Wide = unsigned __int128;
  const Wide product = static_cast<Wide>(state ^ octets) * 0x9E3779B97F4A7C15ULL;
  return static_cast<std::uint64_t>(product) ^ static_cast<std::uint64_t>(product >> 64);
}

inline std::uint64_t word_at(const char* octets, std::size_t size = 8) noexcept {
  std::uint64_t word = 0;
  std::memcpy(&word, octets, size);
  return word;
}

/// The state after the words that begin before `until`, of a name of `size` octets.
inline std::uint64_t mix_words(std::uint64_t seed, const char* name, std::size_t size,
                               std::size_t until) noexcept {
  std::uint64_t state = seed ^ (size * 0xD6E8FEB86659FD93ULL);
  for (std::size_t at = 0; at < until; at += 8) state = mix(state, word_at(name + at));
  return state;
}

}  // namespace detail

/// Multiply and fold, eight octets a round: three or four rounds for a usual name. Seeded, so that
/// whoever names tasks cannot aim at one place. `padded` is followed by seven zeros.
inline std::uint64_t name_hash(std::uint64_t seed, const char* padded, std::size_t size) noexcept {
  return detail::mix(detail::mix_words(seed, padded, size, size), size);
}

/// The same for a wire name that nothing is known to follow. A copy with zeros behind it would
/// cost more than the hash: the last word is read from the name's end, and shifted into place.
inline std::uint64_t name_hash(std::uint64_t seed, std::string_view wire) noexcept {
  const std::size_t size = wire.size();
  const std::size_t rest = size % 8;
  const std::uint64_t state = detail::mix_words(seed, wire.data(), size, size - rest);
  if (rest == 0) return detail::mix(state, size);
  if (size < 8) return detail::mix(detail::mix(state, detail::word_at(wire.data(), size)), size);
  const std::uint64_t end = detail::word_at(wire.data() + size - 8);
  const std::size_t by = 8 * (8 - rest);
  const std::uint64_t last = std::endian::native == std::endian::little ? end >> by : end << by;
  return detail::mix(detail::mix(state, last), size);
}

}  // namespace muster::dns
