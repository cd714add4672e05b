#include "base/shown_text.hpp"

#include <algorithm>
#include <array>
#include <cstdint>

#include "base/utf8.hpp"

namespace muster {
namespace {

constexpr char32_t kReplacementCharacter = 0xFFFD;

struct Range {
  char32_t first;
  char32_t last;
};

// Control characters, bidirectional marks, line separators and invisible characters (Unicode
// general categories Cc, Cf, Zl, Zp). Sorted.
constexpr std::array<Range, 14> kUnsafe{{{0x0, 0x1F},
                                         {0x7F, 0x9F},
                                         {0xAD, 0xAD},
                                         {0x61C, 0x61C},
                                         {0x115F, 0x1160},
                                         {0x180E, 0x180E},
                                         {0x200B, 0x200F},
                                         {0x2028, 0x202E},
                                         {0x2060, 0x206F},
                                         {0x3164, 0x3164},
                                         {0xFEFF, 0xFEFF},
                                         {0xFFA0, 0xFFA0},
                                         {0xFFF9, 0xFFFB},
                                         {0xE0000, 0xE007F}}};

// Combining marks.
constexpr std::array<Range, 6> kZeroWidth{{{0x300, 0x36F},
                                           {0x1AB0, 0x1AFF},
                                           {0x1DC0, 0x1DFF},
                                           {0x20D0, 0x20FF},
                                           {0xFE00, 0xFE0F},
                                           {0xFE20, 0xFE2F}}};

// East Asian Wide and Fullwidth characters and emoji (UAX #11), approximated by whole blocks.
constexpr std::array<Range, 12> kWide{{{0x1100, 0x115E},
                                       {0x2E80, 0x303E},
                                       {0x3041, 0xA4CF},
                                       {0xA960, 0xA97F},
                                       {0xAC00, 0xD7A3},
                                       {0xF900, 0xFAFF},
                                       {0xFE30, 0xFE6F},
                                       {0xFF00, 0xFF60},
                                       {0xFFE0, 0xFFE6},
                                       {0x1F300, 0x1F64F},
                                       {0x1F900, 0x1F9FF},
                                       {0x20000, 0x3FFFD}}};

template <std::size_t Size>
bool is_in(const std::array<Range, Size>& ranges, char32_t code) noexcept {
  const auto after = std::ranges::upper_bound(ranges, code, {}, &Range::first);
  return after != ranges.begin() && code <= (after - 1)->last;
}

}  // namespace

ShownCharacter shown_character(std::string_view text) noexcept {
  const auto first = static_cast<std::uint8_t>(text.front());
  if (first < 0x80) return {first, 1, first >= 0x20 && first != 0x7F, 1};
  const std::size_t octets = first >= 0xF0 ? 4 : first >= 0xE0 ? 3 : 2;
  if (text.size() < octets || !is_utf8(text.substr(0, octets)))
    return {kReplacementCharacter, 1, false, 1};
  char32_t code = first & (0xFFU >> (octets + 1));
  for (std::size_t at = 1; at < octets; ++at) {
    code = code << 6 | (static_cast<std::uint8_t>(text[at]) & 0x3FU);
  }
  const unsigned columns = is_in(kZeroWidth, code) ? 0 : is_in(kWide, code) ? 2 : 1;
  return {code, octets, !is_in(kUnsafe, code), columns};
}

std::string printable(std::string_view text) {
  std::string out;
  while (!text.empty()) {
    const ShownCharacter next = shown_character(text);
    if (next.plain) {
      out += text.substr(0, next.octets);
    } else {
      out.append(next.octets, '?');
    }
    text.remove_prefix(next.octets);
  }
  return out;
}

}  // namespace muster
