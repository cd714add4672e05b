#include "base/nearest.hpp"

#include <algorithm>
#include <numeric>
#include <utility>

#include "base/text.hpp"

namespace muster {
namespace {

constexpr std::size_t kBeginning = 3;  // letters that say which word is meant, if it begins so

// Insertions, deletions, replacements (Levenshtein 1966) that make `b` of `a`, but at most `limit`.
std::size_t distance(std::string_view a, std::string_view b, std::size_t limit) {
  if (std::max(a.size(), b.size()) - std::min(a.size(), b.size()) >= limit) return limit;
  std::vector<std::size_t> row(b.size() + 1);
  std::iota(row.begin(), row.end(), std::size_t{0});
  for (std::size_t i = 0; i < a.size(); ++i) {
    std::size_t diagonal = std::exchange(row[0], i + 1);
    for (std::size_t j = 0; j < b.size(); ++j) {
      const std::size_t replaced = diagonal + (a[i] == b[j] ? 0 : 1);
      diagonal = row[j + 1];
      row[j + 1] = std::min({replaced, row[j] + 1, diagonal + 1});
    }
    if (std::ranges::min(row) >= limit) return limit;
  }
  return std::min(row.back(), limit);
}

}  // namespace

std::optional<std::string> nearest(std::string_view word, const std::vector<std::string>& known) {
  std::optional<std::string> best;
  const std::string lower = ascii_lower(word);
  std::size_t least = std::max<std::size_t>(2, word.size() / 3) + 1;
  for (const std::string& candidate : known) {
    const bool begun = word.size() >= kBeginning && candidate.starts_with(lower);
    std::size_t apart = distance(word, candidate, least);
    if (begun || lower != word) {
      apart = std::min(apart, begun ? std::size_t{2} : distance(lower, candidate, least));
    }
    if (apart < least) {
      least = apart;
      best = candidate;
    }
  }
  return best;
}

bool is_one_typo_apart(std::string_view a, std::string_view b) {
  if (a.size() < b.size()) std::swap(a, b);
  if (a.size() - b.size() > 1) return false;
  std::size_t same = 0;
  while (same < b.size() && ascii_lower(a[same]) == ascii_lower(b[same])) ++same;
  a.remove_prefix(same);
  b.remove_prefix(same);
  if (b.empty()) return true;
  if (a.size() > b.size()) return equals_ignoring_case(a.substr(1), b);
  if (equals_ignoring_case(a.substr(1), b.substr(1))) return true;
  return ascii_lower(a[0]) == ascii_lower(b[1]) && ascii_lower(a[1]) == ascii_lower(b[0]) &&
         equals_ignoring_case(a.substr(2), b.substr(2));
}

}  // namespace muster
