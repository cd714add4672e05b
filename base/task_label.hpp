#pragma once

#include <string_view>

namespace muster {

/// Removes the prefix that Apache Aurora adds to the name of each task label.
constexpr std::string_view strip_aurora_prefix(std::string_view label) noexcept {
  constexpr std::string_view kAurora = "org.apache.aurora.metadata.";
  return label.starts_with(kAurora) ? label.substr(kAurora.size()) : label;
}

}  // namespace muster
