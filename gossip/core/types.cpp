#include "gossip/core/types.hpp"

#include <array>

#include "base/hex.hpp"
#include "base/text.hpp"

namespace muster::gossip {
namespace {

constexpr bool dash_at(std::size_t i) noexcept {
  return i == 8 || i == 13 || i == 18 || i == 23;
}

}  // namespace

std::optional<NodeUid> NodeUid::parse(std::string_view text) noexcept {
  if (text.size() != 36) return std::nullopt;
  NodeUid uid;
  for (std::size_t i = 0; i < text.size(); ++i) {
    if (dash_at(i)) {
      if (text[i] != '-') return std::nullopt;
      continue;
    }
    const auto digit = parse_number<std::uint64_t>(text.substr(i, 1), 16);
    if (!digit) return std::nullopt;
    uid.high = (uid.high << 4) | (uid.low >> 60);
    uid.low = (uid.low << 4) | *digit;
  }
  if (uid.is_nil()) return std::nullopt;
  return uid;
}

std::string NodeUid::to_string() const {
  std::string text = to_hex(std::array{high, low});
  for (const std::size_t dash : {8U, 13U, 18U, 23U}) text.insert(dash, 1, '-');
  return text;
}

}  // namespace muster::gossip
