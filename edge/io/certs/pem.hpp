#pragma once

#include <memory>
#include <openssl/evp.h>
#include <openssl/x509.h>
#include <string>
#include <string_view>
#include <vector>

namespace muster::edge::certs {

struct OpensslDeleter {
  void operator()(X509* certificate) const noexcept { X509_free(certificate); }
  void operator()(EVP_PKEY* key) const noexcept { EVP_PKEY_free(key); }
};
using Certificate = std::unique_ptr<X509, OpensslDeleter>;
using Key = std::unique_ptr<EVP_PKEY, OpensslDeleter>;

/// The PEM objects in a file, in order.
struct Pem {
  std::vector<Certificate> certificates;
  std::vector<Key> keys;
  /// Describes the unusable content, if any.
  std::string problem;
};

/// Accepts any line endings, blank lines, indentation and byte order marks.
Pem read_pem(std::string_view bytes);

}  // namespace muster::edge::certs
