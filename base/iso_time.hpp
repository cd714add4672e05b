#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

namespace muster {

struct IsoTime {
  std::int64_t unix_seconds = 0;
  std::string_view fraction;  // as written, such as ".067"; may be empty
  bool is_in_range = false;   // false for a date or time that does not exist, such as February 30
};

/// Parses an ISO 8601 time leniently. The time of day is optional, the offset defaults to UTC, and
/// a field that is not a number counts as zero. Returns nothing if there are fewer than three
/// fields.
std::optional<IsoTime> parse_iso_time(std::string_view text);

}  // namespace muster
