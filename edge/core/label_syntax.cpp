#include "edge/core/label_syntax.hpp"

#include <algorithm>

namespace muster::edge {
namespace {

constexpr std::size_t kMaxHost = 253;  // RFC 1035 §2.3.4, without the root's dot
constexpr std::string_view kPathCharacters = "-._~!$&()*+,=:@%/";

bool is_letter_or_digit(char c) noexcept {
  return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
}

}  // namespace

std::vector<std::string_view> split(std::string_view text, std::string_view separators) {
  std::vector<std::string_view> parts;
  while (true) {
    const std::size_t begin = text.find_first_not_of(separators);
    if (begin == std::string_view::npos) return parts;
    const std::size_t end = std::min(text.find_first_of(separators, begin), text.size());
    parts.push_back(text.substr(begin, end - begin));
    text.remove_prefix(end);
  }
}

std::string_view trim(std::string_view text) noexcept {
  const std::size_t begin = text.find_first_not_of(kBlank);
  if (begin == std::string_view::npos) return {};
  return text.substr(begin, text.find_last_not_of(kBlank) - begin + 1);
}

std::string lower(std::string_view text) {
  std::string out{text};
  for (char& c : out) c = c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
  return out;
}

bool consists_of(std::string_view text, std::string_view others) noexcept {
  return !text.empty() && std::ranges::all_of(text, [others](char c) {
    return is_letter_or_digit(c) || others.find(c) != std::string_view::npos;
  });
}

bool is_host(std::string_view text) noexcept {
  if (text.starts_with("*.")) text.remove_prefix(2);
  return text.size() <= kMaxHost && consists_of(text, "-_.") && !text.starts_with('.') &&
         !text.ends_with('.') && text.find("..") == std::string_view::npos &&
         std::ranges::none_of(text, [](char c) { return c >= 'A' && c <= 'Z'; });
}

bool is_path(std::string_view text) noexcept {
  return text.starts_with('/') && consists_of(text, kPathCharacters);
}

bool is_redirect_target(std::string_view text) noexcept {
  const bool absolute = text.starts_with("http://") || text.starts_with("https://");
  return (absolute || text.starts_with('/')) && consists_of(text, "-._~!$&()*+,=:@%/?#");
}

}  // namespace muster::edge
