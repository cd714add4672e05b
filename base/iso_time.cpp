#include "base/iso_time.hpp"

#include <algorithm>
#include <chrono>
#include <string>

#include "base/text.hpp"

namespace muster {
namespace {

/// Parses "Z", "+02:00", "+0200" or "+02".
std::chrono::minutes parse_utc_offset(std::string text) {
  std::erase(text, ':');
  text.resize(5, '0');
  const auto two_digits = [&text](std::size_t at) {
    return parse_number<int>(std::string_view{text}.substr(at, 2)).value_or(0);
  };
  return std::chrono::minutes{(two_digits(1) * 60 + two_digits(3)) * (text[0] == '-' ? -1 : 1)};
}

}  // namespace

std::optional<IsoTime> parse_iso_time(std::string_view text) {
  using namespace std::chrono;
  constexpr std::size_t kDateLength = 10;
  const std::size_t zone = std::min(text.find_first_of("Zz+-", kDateLength), text.size());
  const std::size_t fraction = std::min(text.find('.'), zone);
  const auto fields = split(text.substr(0, fraction), "-:Tt ");
  if (fields.size() < 3) return std::nullopt;
  const auto field = [&fields](std::size_t index) -> int {
    return index < fields.size() ? parse_number<std::uint16_t>(fields[index]).value_or(0) : 0;
  };
  const year_month_day date = year{field(0)} / field(1) / field(2);
  const hours hour{field(3)};
  const minutes minute{field(4)};
  const seconds second{field(5)};
  const sys_seconds time =
      sys_days{date} + hour + minute + second - parse_utc_offset(std::string{text.substr(zone)});
  return IsoTime{.unix_seconds = time.time_since_epoch().count(),
                 .fraction = text.substr(fraction, zone - fraction),
                 .is_in_range = date.ok() && hour < 24h && minute < 60min && second <= 60s};
}

}  // namespace muster
