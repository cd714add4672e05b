#pragma once

#include <filesystem>

typedef struct ssl_ctx_st SSL_CTX;  // from OpenSSL

namespace muster::http {

/// The location of the system's trusted CA certificates.
struct Authorities {
  std::filesystem::path place;  // a file or directory; empty if none was found
  bool is_default = false;      // OpenSSL searches this location by default
};

/// Looks at SSL_CERT_FILE and SSL_CERT_DIR first, then at OpenSSL's built-in (Debian) paths, and
/// then at the paths of other distributions.
Authorities system_authorities(const std::filesystem::path& root = "/");

/// Makes `context` trust the system's CAs. Returns OpenSSL's result, which is 1 on success.
int trust_system_authorities(SSL_CTX* context);

}  // namespace muster::http
