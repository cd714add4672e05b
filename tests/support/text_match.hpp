#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace muster::testing {

/// Returns true if `text` contains all of `parts` in the given order, without overlap. Tests use
/// it to check the identifiers in a message without depending on the words between them.
inline bool has_in_order(std::string_view text, const std::vector<std::string>& parts) {
  for (const std::string& part : parts) {
    const std::size_t position = text.find(part);
    if (position == std::string_view::npos) return false;
    text.remove_prefix(position + part.size());
  }
  return true;
}

}  // namespace muster::testing
