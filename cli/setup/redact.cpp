#include "cli/setup/redact.hpp"

#include <algorithm>
#include <cctype>

#include "base/redact.hpp"

namespace muster::cli {
namespace {

constexpr std::size_t kKeyDigits = 64;
constexpr std::size_t kMinSecretBytes = 4;  // a shorter secret would match ordinary text

void redact_literal(std::string& text, std::string_view secret) {
  for (std::size_t at = 0; (at = text.find(secret, at)) != std::string::npos;
       at += kRedacted.size()) {
    text.replace(at, secret.size(), kRedacted);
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
  out = redact_message(out, SecretExtent::line);
  redact_hex_keys(out);
  return out;
}

}  // namespace muster::cli
