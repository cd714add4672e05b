#include "base/fields.hpp"

#include <algorithm>

namespace muster {

std::string_view take_field(std::string_view& text, char separator) noexcept {
  const std::string_view field = text.substr(0, text.find(separator));
  text.remove_prefix(std::min(field.size() + 1, text.size()));
  return field;
}

std::vector<std::string_view> split_fields(std::string_view text, char separator) {
  std::vector<std::string_view> fields;
  while (text.contains(separator)) {
    fields.push_back(take_field(text, separator));
  }
  fields.push_back(text);
  return fields;
}

}  // namespace muster
