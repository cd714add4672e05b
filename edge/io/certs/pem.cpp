#include "edge/io/certs/pem.hpp"

#include <algorithm>
#include <cstddef>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <utility>

#include "base/file_text.hpp"
#include "base/text.hpp"

namespace muster::edge::certs {
namespace {

constexpr const char* kEncryptedKey =
    "the private key is encrypted; remove the passphrase with `openssl pkey`";
constexpr const char* kCorruptCertificate = "the file contains a corrupt certificate";
constexpr std::string_view kBegin = "-----BEGIN ";
constexpr std::string_view kEnd = "-----END ";
constexpr std::string_view kDashes = "-----";

void add_object(std::string_view label, const unsigned char* der, long size, Pem& pem) {
  if (label == PEM_STRING_PKCS8) {
    pem.problem = kEncryptedKey;
  } else if (label.ends_with("PRIVATE KEY")) {
    Key key{d2i_AutoPrivateKey(nullptr, &der, size)};
    if (!key) pem.problem = "the file contains a corrupt private key";
    if (key) pem.keys.push_back(std::move(key));
  } else if (label == PEM_STRING_X509 || label == PEM_STRING_X509_OLD ||
             label == PEM_STRING_X509_TRUSTED) {
    Certificate certificate{d2i_X509(nullptr, &der, size)};
    if (!certificate) pem.problem = kCorruptCertificate;
    if (certificate) pem.certificates.push_back(std::move(certificate));
  }
}

/// Returns false if no well-formed block follows. OpenSSL's error queue then has the reason.
bool read_block(BIO* input, Pem& pem) {
  char* label = nullptr;
  char* headers = nullptr;
  unsigned char* der = nullptr;
  long size = 0;
  if (PEM_read_bio(input, &label, &headers, &der, &size) != 1) return false;
  add_object(label, der, size, pem);
  OPENSSL_free(label);
  OPENSSL_free(headers);
  OPENSSL_free(der);
  return true;
}

/// Returns true if the line has the marker, and also other visible text.
bool shares_line(std::string_view line, std::string_view marker) {
  const std::size_t at = line.rfind(marker);
  if (at == std::string_view::npos) return false;
  if (at > 0) return true;
  const std::size_t dashes = line.find(kDashes, marker.size());
  return dashes != std::string_view::npos &&
         std::ranges::any_of(line.substr(dashes + kDashes.size()),
                             [](char c) { return c > ' ' && c <= '~'; });
}

/// Returns the first mistake in the markers, or an empty string. OpenSSL silently skips a block
/// whose BEGIN marker it does not recognize.
std::string marker_problem(std::string_view text) {
  constexpr const char* kNoEnd = "the file contains a truncated PEM block, which has no END marker";
  bool is_open = false;
  std::string_view previous;
  for (const std::string_view line : split(text, "\n")) {
    if (line.starts_with('#')) continue;  // a block may be commented out
    if (shares_line(line, kBegin)) return "a BEGIN marker shares its line; add a line break";
    if (shares_line(line, kEnd)) return "an END marker shares its line; add a line break";
    if (line.starts_with(kBegin)) {
      if (is_open) return kNoEnd;
      is_open = true;
    } else if (line.starts_with(kEnd)) {
      if (!is_open) return "a BEGIN marker is missing or damaged, or does not start its line";
      if (previous.starts_with(kBegin)) return "the file contains an empty PEM block; remove it";
      is_open = false;
    }
    previous = line;
  }
  return is_open ? kNoEnd : "";
}

std::string malformed_block_reason(std::string_view bytes) {
  if (bytes.contains("Proc-Type: 4,ENCRYPTED")) return kEncryptedKey;
  const char* const reason = ERR_reason_error_string(ERR_peek_last_error());
  ERR_clear_error();
  return std::string{"the file contains a malformed PEM block ("} +
         (reason != nullptr ? reason : "no data") + ')';
}

std::string no_pem_reason(std::string_view bytes) {
  if (bytes.starts_with('\x30'))
    return "the file is in DER or PKCS #12 format; convert it to PEM with `openssl`";
  const auto text = text_of_file(bytes);
  if (!text) return text.error();
  return trim(*text).empty() ? "the file is empty" : "the file contains no PEM certificate";
}

}  // namespace

Pem read_pem(std::string_view bytes) {
  // OpenSSL would skip an indented block, and take a blank line for the end of a block's headers.
  std::string text;
  std::size_t blocks = 0;
  for (std::string_view line : split(bytes, "\r\n")) {
    line = trim(without_byte_order_mark(line));
    if (line.starts_with(kBegin)) ++blocks;
    if (!line.empty()) text.append(line).append("\n");
  }
  if (std::string problem = marker_problem(text); !problem.empty()) {
    return {{}, {}, std::move(problem)};
  }
  const std::unique_ptr<BIO, decltype(&BIO_free)> input{
      BIO_new_mem_buf(text.data(), static_cast<int>(text.size())), BIO_free};
  Pem pem;
  for (; blocks > 0; --blocks) {
    // The earlier blocks are discarded too, because they could be an incomplete chain.
    if (!read_block(input.get(), pem)) return {{}, {}, malformed_block_reason(bytes)};
    if (pem.problem == kCorruptCertificate) return {{}, {}, kCorruptCertificate};
  }
  if (pem.problem.empty() && pem.certificates.empty() && pem.keys.empty()) {
    pem.problem = no_pem_reason(bytes);
  }
  return pem;
}

}  // namespace muster::edge::certs
