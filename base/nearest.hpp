#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace muster {

/// Of `known`, the one that `word` was most likely meant to be, by the letters that differ; none if
/// all are far from it. For messages about names that people mistyped.
std::optional<std::string> nearest(std::string_view word, const std::vector<std::string>& known);

/// Returns true if the words differ in at most one insertion, deletion, replacement or swap of
/// neighbors. Ignores letter case.
bool is_one_typo_apart(std::string_view a, std::string_view b);

}  // namespace muster
