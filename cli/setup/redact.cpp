#include "cli/setup/redact.hpp"

#include <algorithm>
#include <array>
#include <cctype>

namespace muster::cli {
namespace {

constexpr std::size_t kKeyDigits = 64;
constexpr std::size_t kLeastKnown = 4;  // a shorter one is in every second word

bool is_word(char c) {
  return std::isalnum(static_cast<unsigned char>(c)) != 0 || c == '_' || c == '-';
}

char lower(char c) {
  return static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
}

void replace_all(std::string& text, std::string_view what) {
  for (std::size_t at = 0; (at = text.find(what, at)) != std::string::npos; at += kRemoved.size()) {
    text.replace(at, what.size(), kRemoved);
  }
}

/// `zk://user:password@host/path`: up to the last @ before what ends the host.
void remove_from_urls(std::string& text) {
  constexpr std::string_view kScheme = "://";
  for (std::size_t at = 0; (at = text.find(kScheme, at)) != std::string::npos;) {
    at += kScheme.size();
    const std::size_t end = std::min(text.find_first_of("/?# \t\r\n\"'<>", at), text.size());
    const std::size_t sign = text.substr(at, end - at).rfind('@');
    if (sign != std::string::npos) text.replace(at, sign, kRemoved);
  }
}

/// Whether what ends at `end` is a word that a secret follows.
bool names_secret(std::string_view text, std::size_t end) {
  constexpr std::array<std::string_view, 11> kNames{
      "password", "passwd", "passphrase", "secret",     "token",      "authorization",
      "auth",     "apikey", "api_key",    "credential", "credentials"};
  return std::ranges::any_of(kNames, [&](std::string_view name) {
    return end >= name.size() &&
           std::ranges::equal(text.substr(end - name.size(), name.size()), name, {}, lower);
  });
}

/// `"password": "…"`, `token=…`, `Authorization: Bearer …`. Up to where such a value ends: a
/// quotation mark, the end of a query's part, or of the line.
void remove_named(std::string& text) {
  for (std::size_t at = text.find_first_of("=:"); at != std::string::npos;
       at = text.find_first_of("=:", at + 1)) {
    std::size_t end = at;
    while (end > 0 && (text[end - 1] == ' ' || text[end - 1] == '"' || text[end - 1] == '\''))
      --end;
    if (end == 0 || !is_word(text[end - 1]) || !names_secret(text, end)) continue;
    std::size_t from = text.find_first_not_of(" \t", at + 1);
    if (from == std::string::npos || text[from] == '\n' || text[from] == '\r') continue;
    const bool quoted = text[from] == '"' || text[from] == '\'';
    const std::string_view ends = quoted            ? std::string_view{&text[from], 1}
                                  : text[at] == '=' ? std::string_view{" \t\r\n&\"',;"}
                                                    : std::string_view{"\r\n\"',"};
    const std::string stops{ends};
    if (quoted) ++from;
    const std::size_t to = std::min(text.find_first_of(stops, from), text.size());
    if (to > from) text.replace(from, to - from, kRemoved);
    at = from;
  }
}

void remove_keys(std::string& text) {
  std::string out;
  out.reserve(text.size());
  for (std::size_t at = 0; at < text.size();) {
    std::size_t end = at;
    while (end < text.size() && std::isxdigit(static_cast<unsigned char>(text[end])) != 0) ++end;
    if (end - at >= kKeyDigits) {
      out += kRemoved;
    } else {
      out.append(text, at, end - at);
    }
    if (end < text.size()) out += text[end++];
    at = end;
  }
  text = std::move(out);
}

void remove_pem(std::string& text) {
  constexpr std::string_view kBegin = "-----BEGIN ";
  constexpr std::string_view kEnd = "-----END ";
  for (std::size_t at = 0; (at = text.find(kBegin, at)) != std::string::npos;) {
    const std::size_t end = text.find(kEnd, at);
    const std::size_t line = end == std::string::npos ? end : text.find('\n', end);
    text.replace(at, std::min(line, text.size()) - at, kRemoved);
    at += kRemoved.size();
  }
}

}  // namespace

std::string without_secrets(std::string_view text, const std::vector<std::string>& known) {
  std::string out{text};
  for (const std::string& secret : known) {
    if (secret.size() >= kLeastKnown) replace_all(out, secret);
  }
  remove_pem(out);
  remove_from_urls(out);
  remove_named(out);
  remove_keys(out);
  return out;
}

}  // namespace muster::cli
