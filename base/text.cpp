#include "base/text.hpp"

#include <algorithm>

namespace muster {

std::string some_of(std::span<const std::string> names, std::size_t limit, std::size_t total) {
  if (total == 0) total = names.size();
  const std::size_t listed = std::min({names.size(), limit, total});
  std::string out = join(names.first(listed));
  if (total > listed) out += " and " + std::to_string(total - listed) + " more";
  return out;
}

std::string plural(std::size_t count, std::string_view one, std::string_view many) {
  std::string out = std::to_string(count) + ' ';
  if (count == 1) return out.append(one);
  return many.empty() ? out.append(one) + 's' : out.append(many);
}

std::string ascii_lower(std::string_view text) {
  std::string out{text};
  for (char& c : out) c = ascii_lower(c);
  return out;
}

bool equals_ignoring_case(std::string_view a, std::string_view b) noexcept {
  return std::ranges::equal(a, b, [](char x, char y) { return ascii_lower(x) == ascii_lower(y); });
}

std::string_view trim(std::string_view text, std::string_view characters) noexcept {
  text.remove_prefix(std::min(text.find_first_not_of(characters), text.size()));
  return text.substr(0, text.find_last_not_of(characters) + 1);
}

std::vector<std::string_view> split(std::string_view text, std::string_view separators) {
  std::vector<std::string_view> parts;
  for (std::size_t begin = text.find_first_not_of(separators); begin != std::string_view::npos;) {
    const std::size_t end = text.find_first_of(separators, begin);
    parts.push_back(text.substr(begin, end - begin));
    begin = text.find_first_not_of(separators, end);
  }
  return parts;
}

}  // namespace muster
