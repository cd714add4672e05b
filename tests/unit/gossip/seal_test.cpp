#include "gossip/io/seal.hpp"

#include <array>
#include <cstring>
#include <set>

#include <doctest/doctest.h>

namespace muster::gossip {
namespace {

TEST_CASE("every nonce is random, and no part of it is used twice") {
  constexpr std::size_t kNonceBytes = 24;
  constexpr std::size_t kBoxes = 1'000;
  std::array sealers{SodiumSealer{{Key{}}}, SodiumSealer{{Key{}}}};
  std::set<std::uint64_t> windows;  // of eight bytes, at every offset
  std::array<std::set<std::byte>, kNonceBytes> values;
  for (std::size_t i = 0; i < kBoxes; ++i) {
    SodiumSealer& sealer = sealers.at(i % 2);
    if (i % 77 == 0) sealer.set_keys({Key{}});
    std::vector<std::byte> box;
    sealer.seal({}, {}, box);
    const auto nonce = std::span{box}.subspan(1, kNonceBytes);
    for (std::size_t offset = 0; offset < kNonceBytes; ++offset) {
      values.at(offset).insert(nonce[offset]);
      std::uint64_t window = 0;
      if (offset + sizeof window > kNonceBytes) continue;
      std::memcpy(&window, &nonce[offset], sizeof window);
      windows.insert(window);
    }
  }
  CHECK(windows.size() == kBoxes * (kNonceBytes - sizeof(std::uint64_t) + 1));
  for (const auto& seen : values) CHECK(seen.size() > 200);  // 251 are expected
}

}  // namespace
}  // namespace muster::gossip
