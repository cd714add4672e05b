#include "edge/core/label_syntax.hpp"

#include <algorithm>

#include "base/hex.hpp"

namespace muster::edge {
namespace {

constexpr std::size_t kMaxHost = 253;  // RFC 1035 §2.3.4, without the root's dot
constexpr std::string_view kPathCharacters = "-._~!$&()*+,=:@%/";

bool is_letter_or_digit(char c) noexcept {
  return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
}

}  // namespace

bool consists_of(std::string_view text, std::string_view others) noexcept {
  return !text.empty() && std::ranges::all_of(text, [others](char c) {
    return is_letter_or_digit(c) || others.contains(c);
  });
}

bool is_host(std::string_view text) noexcept {
  if (text.starts_with("*.")) text.remove_prefix(2);
  return text.size() <= kMaxHost && consists_of(text, "-_.") && !text.starts_with('.') &&
         !text.ends_with('.') && !text.contains("..") &&
         std::ranges::none_of(text, [](char c) { return c >= 'A' && c <= 'Z'; });
}

bool is_path(std::string_view text) noexcept {
  return text.starts_with('/') && consists_of(text, kPathCharacters);
}

bool is_redirect_target(std::string_view text) noexcept {
  const bool absolute = text.starts_with("http://") || text.starts_with("https://");
  return (absolute || text.starts_with('/')) && consists_of(text, "-._~!$&()*+,=:@%/?#");
}

std::string percent_encode(std::string_view text) {
  std::string out;
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    if (consists_of({&c, 1}, "-._~/@")) {
      out += c;
    } else {
      out += '%' + to_hex(byte);
    }
  }
  return out;
}

std::optional<std::string> percent_decode(std::string_view text) {
  std::string out;
  for (std::size_t i = 0; i < text.size(); ++i) {
    if (text[i] != '%') {
      out += text[i];
      continue;
    }
    const auto byte = parse_number<unsigned char>(text.substr(i + 1, 2), 16);
    if (text.size() - i < 3 || !byte) return std::nullopt;
    out += static_cast<char>(*byte);
    i += 2;
  }
  return out;
}

}  // namespace muster::edge
