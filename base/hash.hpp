#pragma once

#include <cstdint>

namespace muster {

/// The SplitMix64 finalizer: every input bit affects every output bit. It is not cryptographic.
/// Nodes exchange these hashes, so the result must never change.
constexpr std::uint64_t mix(std::uint64_t z) noexcept {
  z = (z ^ (z >> 30)) * 0xBF58476D1CE4E5B9ULL;
  z = (z ^ (z >> 27)) * 0x94D049BB133111EBULL;
  return z ^ (z >> 31);
}

/// Combines a running hash with another value.
constexpr std::uint64_t mix(std::uint64_t seed, std::uint64_t value) noexcept {
  return mix(seed * 0x9E3779B97F4A7C15ULL + value);
}

}  // namespace muster
