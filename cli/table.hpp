#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/shown_text.hpp"

namespace muster::cli {

using Rows = std::vector<std::vector<std::string>>;

/// Rows of text printed in columns wide enough for their cells, but for single long ones, two
/// spaces apart; the first row is the heading. No trailing blanks; cells are made printable().
std::string table(const Rows& rows);

using muster::printable;

/// The columns that a terminal takes for printable text.
std::size_t width(std::string_view text);

/// What of printable text fits a terminal: so many lines but one, as a line end in the last one
/// scrolls the first away, each cut to `columns`.
std::string fit(std::string_view text, std::size_t rows, std::size_t columns);

/// Seconds as people say them: "3 s", "4 min", "2 h", "5 d".
std::string span(double seconds);
/// Returns an empty string if there is no value.
std::string span(std::optional<std::int64_t> seconds);

}  // namespace muster::cli
