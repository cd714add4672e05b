#include "marathon/core/timestamp.hpp"

#include <algorithm>

#include "base/iso_time.hpp"

namespace muster::marathon {
namespace {

/// Java omits trailing zeros, so the fraction can be shorter than in the pattern, or absent.
bool has_marathon_format(std::string_view text) noexcept {
  constexpr std::string_view kPattern = "0000-00-00T00:00:00.000000000";
  if (text.size() <= kPattern.find('.') || !text.ends_with('Z') || text.ends_with(".Z"))
    return false;
  text.remove_suffix(1);
  return std::ranges::equal(text, kPattern.substr(0, text.size()), [](char c, char expected) {
    return expected == '0' ? c >= '0' && c <= '9' : c == expected;
  });
}

}  // namespace

std::int64_t parse_timestamp(std::string_view text) noexcept {
  const auto time = has_marathon_format(text) ? parse_iso_time(text) : std::nullopt;
  if (!time || !time->is_in_range) return 0;
  std::int64_t milliseconds = time->unix_seconds;
  for (std::size_t i = 1; i <= 3; ++i) {
    milliseconds = milliseconds * 10 + (i < time->fraction.size() ? time->fraction[i] - '0' : 0);
  }
  return milliseconds;
}

}  // namespace muster::marathon
