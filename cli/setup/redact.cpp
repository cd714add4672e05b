#include "cli/setup/redact.hpp"

#include <algorithm>
#include <array>
#include <cctype>

#include "base/text.hpp"

namespace muster::cli {
namespace {

constexpr std::size_t kKeyDigits = 64;
constexpr std::size_t kMinSecretBytes = 4;  // a shorter secret would match ordinary text

bool is_word_character(char c) {
  return std::isalnum(static_cast<unsigned char>(c)) != 0 || c == '_' || c == '-';
}

void redact_literal(std::string& text, std::string_view secret) {
  for (std::size_t at = 0; (at = text.find(secret, at)) != std::string::npos;
       at += kRedacted.size()) {
    text.replace(at, secret.size(), kRedacted);
  }
}

/// Redacts the credentials in URLs like `zk://user:password@host/path`, up to the last `@` before
/// the path.
void redact_url_credentials(std::string& text) {
  constexpr std::string_view kScheme = "://";
  for (std::size_t at = 0; (at = text.find(kScheme, at)) != std::string::npos;) {
    at += kScheme.size();
    const std::size_t end = std::min(text.find_first_of("/?# \t\r\n\"'<>", at), text.size());
    const std::size_t at_sign = text.substr(at, end - at).rfind('@');
    if (at_sign != std::string::npos) text.replace(at, at_sign, kRedacted);
  }
}

/// Returns true if the text before `end` ends in a word like "password".
bool ends_with_secret_name(std::string_view text, std::size_t end) {
  constexpr std::array<std::string_view, 11> kNames{
      "password", "passwd", "passphrase", "secret",     "token",      "authorization",
      "auth",     "apikey", "api_key",    "credential", "credentials"};
  return std::ranges::any_of(kNames, [&](std::string_view name) {
    return end >= name.size() &&
           equals_ignoring_case(text.substr(end - name.size(), name.size()), name);
  });
}

/// Redacts the values in `"password": "…"`, `token=…` and `Authorization: Bearer …`. A value ends
/// at a quote, at the end of a query parameter, or at the end of the line.
void redact_named_values(std::string& text) {
  for (std::size_t at = text.find_first_of("=:"); at != std::string::npos;
       at = text.find_first_of("=:", at + 1)) {
    std::size_t end = at;
    while (end > 0 && (text[end - 1] == ' ' || text[end - 1] == '"' || text[end - 1] == '\''))
      --end;
    if (end == 0 || !is_word_character(text[end - 1]) || !ends_with_secret_name(text, end))
      continue;
    std::size_t from = text.find_first_not_of(" \t", at + 1);
    if (from == std::string::npos || text[from] == '\n' || text[from] == '\r') continue;
    const bool quoted = text[from] == '"' || text[from] == '\'';
    const std::string_view ends = quoted            ? std::string_view{&text[from], 1}
                                  : text[at] == '=' ? std::string_view{" \t\r\n&\"',;"}
                                                    : std::string_view{"\r\n\"',"};
    const std::string stops{ends};
    if (quoted) ++from;
    const std::size_t to = std::min(text.find_first_of(stops, from), text.size());
    if (to > from) text.replace(from, to - from, kRedacted);
    at = from;
  }
}

void redact_hex_keys(std::string& text) {
  std::string out;
  out.reserve(text.size());
  for (std::size_t at = 0; at < text.size();) {
    std::size_t end = at;
    while (end < text.size() && std::isxdigit(static_cast<unsigned char>(text[end])) != 0) ++end;
    if (end - at >= kKeyDigits) {
      out += kRedacted;
    } else {
      out.append(text, at, end - at);
    }
    if (end < text.size()) out += text[end++];
    at = end;
  }
  text = std::move(out);
}

void redact_pem_blocks(std::string& text) {
  constexpr std::string_view kBegin = "-----BEGIN ";
  constexpr std::string_view kEnd = "-----END ";
  for (std::size_t at = 0; (at = text.find(kBegin, at)) != std::string::npos;) {
    const std::size_t end = text.find(kEnd, at);
    const std::size_t line = end == std::string::npos ? end : text.find('\n', end);
    text.replace(at, std::min(line, text.size()) - at, kRedacted);
    at += kRedacted.size();
  }
}

}  // namespace

std::string redact(std::string_view text, const std::vector<std::string>& secrets) {
  std::string out{text};
  for (const std::string& secret : secrets) {
    if (secret.size() >= kMinSecretBytes) redact_literal(out, secret);
  }
  redact_pem_blocks(out);
  redact_url_credentials(out);
  redact_named_values(out);
  redact_hex_keys(out);
  return out;
}

}  // namespace muster::cli
