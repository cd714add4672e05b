#include "edge/io/certs/pem.hpp"

#include <algorithm>
#include <cstddef>
#include <optional>

namespace muster::edge::certs {
namespace {

constexpr std::string_view kBegin = "-----BEGIN ";
constexpr std::string_view kDashes = "-----";

/// PEM is ASCII, so UTF-16 is decoded by taking every other byte.
std::string without_utf16(std::string_view bytes) {
  const bool little = bytes.starts_with("\xff\xfe");
  if (!little && !bytes.starts_with("\xfe\xff")) return std::string{bytes};
  std::string out;
  for (std::size_t i = little ? 2 : 3; i < bytes.size(); i += 2) out += bytes[i];
  return out;
}

bool is_space(char c) {
  return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

std::optional<std::vector<unsigned char>> decode_base64(std::string_view text) {
  std::string packed;
  std::ranges::copy_if(text, std::back_inserter(packed), [](char c) { return !is_space(c); });
  if (packed.empty() || packed.size() % 4 != 0) return std::nullopt;
  std::vector<unsigned char> out(packed.size() / 4 * 3);
  const auto* const from = reinterpret_cast<const unsigned char*>(packed.data());
  if (EVP_DecodeBlock(out.data(), from, static_cast<int>(packed.size())) < 0) return std::nullopt;
  const std::size_t padding = packed.size() - 1 - packed.find_last_not_of('=');
  if (padding > 2) return std::nullopt;
  out.resize(out.size() - padding);
  return out;
}

void read_block(std::string_view label, std::string_view body, Pem& pem) {
  const bool is_key = label.ends_with("PRIVATE KEY");
  const bool is_certificate =
      label == "CERTIFICATE" || label == "X509 CERTIFICATE" || label == "TRUSTED CERTIFICATE";
  if (!is_key && !is_certificate) return;
  if (label.starts_with("ENCRYPTED") || body.find("ENCRYPTED") != std::string_view::npos) {
    pem.problem = "the private key is encrypted; remove the passphrase with `openssl pkey`";
    return;
  }
  const auto der = decode_base64(body);
  const unsigned char* at = der ? der->data() : nullptr;
  const long size = der ? static_cast<long>(der->size()) : 0;
  if (is_certificate) {
    if (Certificate read{der ? d2i_X509(nullptr, &at, size) : nullptr}) {
      pem.certificates.push_back(std::move(read));
      return;
    }
  } else if (Key read{der ? d2i_AutoPrivateKey(nullptr, &at, size) : nullptr}) {
    pem.keys.push_back(std::move(read));
    return;
  }
  pem.problem = is_key ? "the file contains a corrupt private key"
                       : "the file contains a corrupt certificate";
}

std::string no_pem_reason(std::string_view bytes, std::string_view text) {
  if (std::ranges::all_of(text, is_space)) return "the file is empty";
  if (bytes.starts_with('\x30'))
    return "the file is in DER or PKCS #12 format; convert it to PEM with `openssl`";
  return "the file contains no PEM certificate";
}

}  // namespace

Pem read_pem(std::string_view bytes) {
  Pem pem;
  const std::string text = without_utf16(bytes);
  std::string_view rest = text;
  while (true) {
    const std::size_t begin = rest.find(kBegin);
    if (begin == std::string_view::npos) break;
    rest.remove_prefix(begin + kBegin.size());
    const std::size_t dashes = rest.find(kDashes);
    const std::string_view label = rest.substr(0, dashes);
    const std::string last = "-----END " + std::string{label} + std::string{kDashes};
    const std::size_t end = rest.find(last);
    if (dashes == std::string_view::npos || end == std::string_view::npos) {
      pem.problem = "the file is truncated";
      break;
    }
    read_block(label, rest.substr(dashes + kDashes.size(), end - dashes - kDashes.size()), pem);
    rest.remove_prefix(end + last.size());
  }
  if (pem.problem.empty() && pem.certificates.empty() && pem.keys.empty()) {
    pem.problem = no_pem_reason(bytes, text);
  }
  return pem;
}

}  // namespace muster::edge::certs
