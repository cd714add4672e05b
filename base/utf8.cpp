#include "base/utf8.hpp"

#include <cstdint>
#include <cstring>

namespace muster {
namespace {

struct Character {
  std::size_t size;  // bytes
  bool valid;
};

/// Validates the first character of the non-empty `text` (Unicode, table 3-7). For a truncated
/// sequence, `size` is the length of its valid prefix.
Character first_character(std::string_view text) noexcept {
  const auto byte = [&text](std::size_t at) { return static_cast<std::uint8_t>(text[at]); };
  const std::uint8_t lead = byte(0);
  if (lead < 0x80) return {1, true};
  if (lead < 0xC2 || lead > 0xF4) return {1, false};
  const std::size_t size = lead < 0xE0 ? 2 : lead < 0xF0 ? 3 : 4;
  // The range of the second byte excludes overlong forms, surrogates and values above U+10FFFF.
  std::uint8_t low = lead == 0xE0 ? 0xA0 : lead == 0xF0 ? 0x90 : 0x80;
  std::uint8_t high = lead == 0xED ? 0x9F : lead == 0xF4 ? 0x8F : 0xBF;
  for (std::size_t at = 1; at < size; ++at) {
    if (at == text.size() || byte(at) < low || byte(at) > high) return {at, false};
    low = 0x80;
    high = 0xBF;
  }
  return {size, true};
}

/// Returns the length of the valid UTF-8 prefix, with a fast path for ASCII.
std::size_t valid_prefix_length(std::string_view text) noexcept {
  std::size_t at = 0;
  while (at < text.size()) {
    std::uint64_t word = 0;
    if (text.size() - at >= sizeof word) {
      std::memcpy(&word, text.data() + at, sizeof word);
      if ((word & 0x8080808080808080U) == 0) {
        at += sizeof word;
        continue;
      }
    }
    const Character next = first_character(text.substr(at));
    if (!next.valid) break;
    at += next.size;
  }
  return at;
}

}  // namespace

bool is_utf8(std::string_view text) noexcept {
  return valid_prefix_length(text) == text.size();
}

std::string to_utf8(std::string_view text) {
  std::string out;
  out.reserve(text.size());
  while (!text.empty()) {
    const std::size_t length = valid_prefix_length(text);
    out.append(text.substr(0, length));
    text.remove_prefix(length);
    if (text.empty()) break;
    out += "\xEF\xBF\xBD";
    text.remove_prefix(first_character(text).size);
  }
  return out;
}

std::string_view cut_text(std::string_view text, std::size_t max) noexcept {
  if (text.size() <= max) return text;
  while (max > 0 && (static_cast<std::uint8_t>(text[max]) & 0xC0U) == 0x80U) --max;
  return text.substr(0, max);
}

std::string elide_middle(std::string_view text, std::size_t max) {
  constexpr std::string_view kGap = " ... ";
  if (text.size() <= max || max <= kGap.size()) return std::string{cut_text(text, max)};
  const std::size_t half = (max - kGap.size()) / 2;
  std::string_view end = text.substr(text.size() - half);
  while (!end.empty() && (static_cast<std::uint8_t>(end[0]) & 0xC0U) == 0x80U) end.remove_prefix(1);
  return std::string{cut_text(text, half)}.append(kGap).append(end);
}

}  // namespace muster
