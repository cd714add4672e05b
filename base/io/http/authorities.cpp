#include "base/io/http/authorities.hpp"

#include <array>
#include <cstdlib>
#include <openssl/ssl.h>
#include <openssl/x509.h>
#include <system_error>

namespace muster::http {
namespace {

namespace fs = std::filesystem;

/// CA bundles of: Ubuntu, and Debian without the openssl package; RHEL and clones; SUSE; Alpine.
constexpr std::array kBundlePaths{
    "etc/ssl/certs/ca-certificates.crt",
    "etc/pki/tls/certs/ca-bundle.crt",
    "etc/ssl/ca-bundle.pem",
    "etc/ssl/cert.pem",
};

bool has_entries(const fs::path& directory) {
  std::error_code ignored;
  return fs::directory_iterator{directory, ignored} != fs::directory_iterator{};
}

}  // namespace

Authorities system_authorities(const fs::path& root) {
  for (const char* name : {X509_get_default_cert_file_env(), X509_get_default_cert_dir_env()}) {
    if (const char* const given = std::getenv(name)) return {given, true};
  }
  std::error_code ignored;
  const auto under_root = [&root](const char* path) {
    return root / fs::path{path}.relative_path();
  };
  const fs::path file = under_root(X509_get_default_cert_file());
  if (fs::exists(file, ignored)) return {file, true};
  const fs::path directory = under_root(X509_get_default_cert_dir());
  if (has_entries(directory)) return {directory, true};
  for (const char* path : kBundlePaths) {
    if (fs::exists(root / path, ignored)) return {root / path, false};
  }
  return {};
}

int trust_system_authorities(SSL_CTX* context) {
  const Authorities found = system_authorities();
  return found.is_default || found.place.empty()
             ? SSL_CTX_set_default_verify_paths(context)
             : SSL_CTX_load_verify_file(context, found.place.c_str());
}

}  // namespace muster::http
