#include "edge/io/certs/pem.hpp"

#include <cstddef>
#include <openssl/err.h>
#include <openssl/pem.h>

#include "base/file_text.hpp"
#include "base/text.hpp"

namespace muster::edge::certs {
namespace {

constexpr const char* kEncryptedKey =
    "the private key is encrypted; remove the passphrase with `openssl pkey`";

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
    if (!certificate) pem.problem = "the file contains a corrupt certificate";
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

std::string malformed_block_reason(std::string_view bytes) {
  if (bytes.contains("Proc-Type: 4,ENCRYPTED")) return kEncryptedKey;
  const char* const reason = ERR_reason_error_string(ERR_peek_last_error());
  ERR_clear_error();
  return std::string{"the file contains a truncated or malformed PEM block ("} +
         (reason != nullptr ? reason : "no data") + "); BEGIN and END need separate lines";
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
    if (line.starts_with("-----BEGIN ")) ++blocks;
    if (!line.empty()) text.append(line).append("\n");
  }
  const std::unique_ptr<BIO, decltype(&BIO_free)> input{
      BIO_new_mem_buf(text.data(), static_cast<int>(text.size())), BIO_free};
  Pem pem;
  for (; blocks > 0; --blocks) {
    // The earlier blocks are discarded too, because they could be an incomplete chain.
    if (!read_block(input.get(), pem)) return {{}, {}, malformed_block_reason(bytes)};
  }
  if (pem.problem.empty() && pem.certificates.empty() && pem.keys.empty()) {
    pem.problem = no_pem_reason(bytes);
  }
  return pem;
}

}  // namespace muster::edge::certs
