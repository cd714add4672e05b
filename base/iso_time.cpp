#include "base/iso_time.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <chrono>
#include <string>

#include "base/text.hpp"

namespace muster {
namespace {

/// Parses "Z", "+02:00", "+0200" or "+02".
std::chrono::minutes parse_utc_offset(std::string_view offset) {
  if (offset.size() <= 1) return std::chrono::minutes{0};
  std::string text{offset};
  std::erase(text, ':');
  text.resize(5, '0');
  const auto two_digits = [&text](std::size_t at) {
    return parse_number<int>(std::string_view{text}.substr(at, 2)).value_or(0);
  };
  return std::chrono::minutes{(two_digits(1) * 60 + two_digits(3)) * (text[0] == '-' ? -1 : 1)};
}

/// The year, month, day, hour, minute and second.
using Fields = std::array<int, 6>;

/// Avoids split(), which allocates. Marathon lists about five timestamps for each task.
std::optional<Fields> parse_fields(std::string_view text) {
  const auto is_separator = [](char c) {
    return c == '-' || c == ':' || c == 'T' || c == 't' || c == ' ';
  };
  Fields fields{};
  std::size_t count = 0;
  const char* const end = text.data() + text.size();
  for (const char* at = text.data(); count < fields.size(); ++count) {
    while (at != end && is_separator(*at)) ++at;
    if (at == end) break;
    std::uint16_t number = 0;
    at = std::from_chars(at, end, number).ptr;
    for (; at != end && !is_separator(*at); ++at) number = 0;  // the field is not a number
    fields[count] = number;
  }
  return count < 3 ? std::nullopt : std::optional{fields};
}

/// Returns the position of the UTC offset, or else the size of the text.
std::size_t find_utc_offset(std::string_view text) {
  constexpr std::size_t kDateLength = 10;
  for (std::size_t at = kDateLength; at < text.size(); ++at) {
    const char c = text[at];
    if (c == 'Z' || c == 'z' || c == '+' || c == '-') return at;
  }
  return text.size();
}

}  // namespace

std::optional<IsoTime> parse_iso_time(std::string_view text) {
  using namespace std::chrono;
  const std::size_t zone = find_utc_offset(text);
  const std::size_t fraction = std::min(text.find('.'), zone);
  const auto fields = parse_fields(text.substr(0, fraction));
  if (!fields) return std::nullopt;
  const Fields& field = *fields;
  const year_month_day date = year{field[0]} / field[1] / field[2];
  const hours hour{field[3]};
  const minutes minute{field[4]};
  const seconds second{field[5]};
  const sys_seconds time =
      sys_days{date} + hour + minute + second - parse_utc_offset(text.substr(zone));
  return IsoTime{.unix_seconds = time.time_since_epoch().count(),
                 .fraction = text.substr(fraction, zone - fraction),
                 .is_in_range = date.ok() && hour < 24h && minute < 60min && second <= 60s};
}

}  // namespace muster
