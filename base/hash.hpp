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

inline constexpr std::uint64_t kFnv64Basis = 0xCBF29CE484222325;

/// Returns the 32-bit FNV-1a hash of a range of bytes. It is not cryptographic.
constexpr std::uint32_t fnv1a32(const auto& bytes) noexcept {
  std::uint32_t hash = 0x811C9DC5;
  for (const auto byte : bytes) hash = (hash ^ static_cast<std::uint8_t>(byte)) * 0x01000193U;
  return hash;
}

/// The 64-bit form. To hash several ranges as one, pass the previous result as `hash`.
constexpr std::uint64_t fnv1a64(const auto& bytes, std::uint64_t hash = kFnv64Basis) noexcept {
  for (const auto byte : bytes) hash = (hash ^ static_cast<std::uint8_t>(byte)) * 0x100000001B3U;
  return hash;
}

}  // namespace muster
