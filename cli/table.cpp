#include "cli/table.hpp"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "base/shown_text.hpp"

namespace muster::cli {
namespace {

/// A cell that is longer widens its column only where most are.
constexpr std::size_t kWidestFew = 48;

/// As wide as its cells, but for single long ones: those push what is behind them, in their row.
std::size_t column_width(std::vector<std::size_t> cells) {
  const auto wide = std::partition(cells.begin(), cells.end(),
                                   [](std::size_t width) { return width <= kWidestFew; });
  const bool few = 2 * (cells.end() - wide) <= std::ssize(cells);
  const auto end = few ? wide : cells.end();
  return cells.begin() == end ? 0 : *std::max_element(cells.begin(), end);
}

}  // namespace

std::size_t width(std::string_view text) {
  std::size_t columns = 0;
  while (!text.empty()) {
    const ShownCharacter next = shown_character(text);
    columns += next.columns;
    text.remove_prefix(next.octets);
  }
  return columns;
}

std::string fit(std::string_view text, std::size_t rows, std::size_t columns) {
  std::string out;
  for (; !text.empty() && rows > 1; --rows) {
    const std::string_view line = text.substr(0, text.find('\n'));
    std::size_t used = 0;
    std::size_t end = 0;
    while (end < line.size()) {
      const ShownCharacter next = shown_character(line.substr(end));
      used += next.columns;
      if (used > columns) break;
      end += next.octets;
    }
    out.append(line.substr(0, end)) += '\n';
    text.remove_prefix(std::min(text.size(), line.size() + 1));
  }
  return out;
}

std::string span(double seconds) {
  const auto whole = static_cast<std::int64_t>(std::max(0.0, seconds));
  if (whole < 120) return std::to_string(whole) + " s";
  if (whole < 7200) return std::to_string(whole / 60) + " min";
  if (whole < 172'800) return std::to_string(whole / 3600) + " h";
  return std::to_string(whole / 86'400) + " d";
}

std::string span(std::optional<std::int64_t> seconds) {
  return seconds ? span(static_cast<double>(*seconds)) : std::string{};
}

std::string table(const Rows& rows) {
  std::vector<std::vector<std::string>> cells;
  std::vector<std::vector<std::size_t>> columns;
  for (const auto& row : rows) {
    columns.resize(std::max(columns.size(), row.size()));
    auto& shown = cells.emplace_back();
    for (std::size_t i = 0; i < row.size(); ++i) {
      shown.push_back(printable(row[i]));
      columns[i].push_back(width(shown[i]));
    }
  }
  std::vector<std::size_t> widths;
  widths.reserve(columns.size());
  for (auto& column : columns) widths.push_back(column_width(std::move(column)));
  std::string out;
  for (const auto& row : cells) {
    std::string line;
    for (std::size_t i = 0; i < row.size(); ++i) {
      line += row[i];
      line.append(widths[i] - std::min(widths[i], width(row[i])) + 2, ' ');
    }
    line.erase(line.find_last_not_of(' ') + 1);
    out += line + '\n';
  }
  return out;
}

}  // namespace muster::cli
