#include <memory>
#include <openssl/ec.h>
#include <openssl/x509.h>

#include "edge/io/certs/fields.hpp"
#include "edge/io/certs/pem.hpp"
#include "edge/io/certs/selection.hpp"

namespace muster::edge::certs {
namespace {

constexpr long kValiditySeconds = 20L * 365 * 24 * 3600;

Key make_key() {
  const std::unique_ptr<EVP_PKEY_CTX, decltype(&EVP_PKEY_CTX_free)> context{
      EVP_PKEY_CTX_new_id(EVP_PKEY_EC, nullptr), EVP_PKEY_CTX_free};
  EVP_PKEY* key = nullptr;
  if (!context || EVP_PKEY_keygen_init(context.get()) != 1 ||
      EVP_PKEY_CTX_set_ec_paramgen_curve_nid(context.get(), NID_X9_62_prime256v1) != 1 ||
      EVP_PKEY_keygen(context.get(), &key) != 1) {
    return {};
  }
  return Key{key};
}

}  // namespace

std::string make_placeholder_certificate() {
  const Key key = make_key();
  const Certificate certificate{X509_new()};
  if (!key || !certificate) return {};
  X509_set_version(certificate.get(), 2);
  ASN1_INTEGER_set(X509_get_serialNumber(certificate.get()), 1);
  X509_gmtime_adj(X509_getm_notBefore(certificate.get()), 0);
  X509_gmtime_adj(X509_getm_notAfter(certificate.get()), kValiditySeconds);
  X509_NAME* const name = X509_get_subject_name(certificate.get());
  const auto* const text = reinterpret_cast<const unsigned char*>("no certificate here");
  X509_NAME_add_entry_by_NID(name, NID_organizationName, MBSTRING_ASC, text, -1, -1, 0);
  X509_set_issuer_name(certificate.get(), name);
  X509_set_pubkey(certificate.get(), key.get());
  if (X509_sign(certificate.get(), key.get(), EVP_sha256()) == 0) return {};
  return pem_text(certificate.get(), {}, key.get());
}

}  // namespace muster::edge::certs
