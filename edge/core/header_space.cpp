#include "edge/core/header_space.hpp"

#include <algorithm>
#include <optional>
#include <vector>

#include "base/text.hpp"
#include "edge/core/templates.hpp"

namespace muster::edge {
namespace {

constexpr std::size_t kDefaultReserve = 1024;
/// The rest of HAProxy's default buffer, which limits the size of received headers.
constexpr std::size_t kReceiveSpace = 16384 - kDefaultReserve;
/// Covers muster's own headers: X-Forwarded-*, or HSTS and the sticky cookie.
constexpr std::size_t kBuiltInHeaderSpace = 256;
/// The reserve grows in steps, so that few label changes alter the global section.
constexpr std::size_t kReserveStep = 4096;
/// Covers the 16 KiB of an app's labels. Every connection pays for larger buffers.
constexpr std::size_t kMaxReserve = kDefaultReserve + 4 * kReserveStep;
constexpr std::size_t kHeaderOverhead = 8;  // HAProxy's struct htx_blk
/// The growth of a log format variable, such as `%ci`, into an IPv6 address.
constexpr std::size_t kVariableGrowth = 36;

std::size_t expanded_size(std::string_view format) {
  std::size_t size = format.size();
  for (std::size_t at = format.find('%'); at != std::string_view::npos;
       at = format.find('%', at + 2)) {
    if (!format.substr(at).starts_with("%%")) size += kVariableGrowth;
  }
  return size;
}

HeaderSpace header_space_of_line(std::string_view line) {
  if (!line.contains("-header")) return {};
  const std::vector<std::string> words = config_words(line);
  if (words.size() < 4 || (words[1] != "set-header" && words[1] != "add-header")) return {};
  const std::size_t size = kHeaderOverhead + words[2].size() + expanded_size(words[3]);
  return words[0] == "http-request" ? HeaderSpace{size, 0} : HeaderSpace{0, size};
}

/// Returns the value of the last line that has this setting.
std::optional<std::string> global_setting(std::string_view lines, std::string_view name) {
  std::optional<std::string> value;
  for (const std::string_view line : split(lines, "\n")) {
    const std::vector<std::string> words = config_words(line);
    if (words.size() > 1 && words[0] == name) value = words[1];
  }
  return value;
}

/// Returns 0 for an unknown size, such as a variable. HAProxy 3.1 and later accept "32k".
std::size_t parse_buffer_size(std::string_view text) {
  const bool is_kibibytes = text.ends_with('k') || text.ends_with('K');
  if (is_kibibytes) text.remove_suffix(1);
  return parse_number<std::size_t>(text).value_or(0) * (is_kibibytes ? 1024 : 1);
}

std::string reserve_line(std::size_t reserve) {
  return "  tune.maxrewrite " + std::to_string(reserve) + '\n';
}

}  // namespace

void HeaderSpace::cover(const HeaderSpace& other) noexcept {
  request = std::max(request, other.request);
  response = std::max(response, other.response);
}

HeaderSpace header_space_of(std::span<const std::string> directives) {
  HeaderSpace total;
  for (const std::string& line : directives) total = total + header_space_of_line(line);
  return total;
}

HeaderSpace header_space_of_config(std::string_view text) {
  HeaderSpace largest;
  HeaderSpace section;
  for (const std::string_view line : split(text, "\n")) {
    section = line.starts_with(' ') ? section + header_space_of_line(line) : HeaderSpace{};
    largest.cover(section);
  }
  return largest;
}

std::string buffer_lines(const HeaderSpace& space, std::string_view custom_global) {
  const std::size_t needed = std::max(space.request, space.response) + kBuiltInHeaderSpace;
  if (needed <= kDefaultReserve || global_setting(custom_global, "tune.maxrewrite")) return {};
  const std::size_t steps = (needed - kDefaultReserve + kReserveStep - 1) / kReserveStep;
  const std::size_t reserve = std::min(kDefaultReserve + steps * kReserveStep, kMaxReserve);
  if (const auto custom_size = global_setting(custom_global, "tune.bufsize")) {
    const std::size_t size = parse_buffer_size(*custom_size);
    if (size <= kReceiveSpace + kDefaultReserve) return {};
    return reserve_line(std::min(reserve, size - kReceiveSpace));
  }
  // HAProxy limits the reserve to half of the buffer.
  const std::size_t size = reserve + std::max(kReceiveSpace, reserve);
  return "  tune.bufsize " + std::to_string(size) + '\n' + reserve_line(reserve);
}

}  // namespace muster::edge
