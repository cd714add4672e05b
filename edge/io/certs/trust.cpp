#include "edge/io/certs/trust.hpp"

#include <algorithm>
#include <memory>
#include <openssl/err.h>
#include <openssl/ssl.h>

#include "base/io/http/authorities.hpp"
#include "base/shown_text.hpp"
#include "edge/io/certs/fields.hpp"

namespace muster::edge::certs {
namespace {

X509_STORE* system_store() {
  static SSL_CTX* const context = [] {
    SSL_CTX* const created = SSL_CTX_new(TLS_client_method());
    if (created != nullptr) http::trust_system_authorities(created);
    return created;
  }();
  return context == nullptr ? nullptr : SSL_CTX_get_cert_store(context);
}

/// HAProxy prefers an exact name to a wildcard, and then the first file. With different key types,
/// the choice depends on the client.
bool may_win(const ValidCertificate& served, const ValidCertificate& other,
             const std::string& host) {
  return !other.listed || !std::ranges::binary_search(other.hosts, host) ||
         other.key_type != served.key_type || served.file < other.file;
}

void find_replaced(ValidCertificate& served, const Selection& selection, const Report& previous,
                   std::int64_t now) {
  const auto& hosts = served.remaining_hosts.empty() ? served.hosts : served.remaining_hosts;
  const auto has_trusted = [&](const std::string& host) {
    return std::ranges::any_of(selection.served, [&](const ValidCertificate& other) {
      return other.verify_error.empty() && covers_host(other.hosts, host);
    });
  };
  for (const ValidCertificate& other : selection.served) {
    const auto takes = [&](const std::string& host) {
      return covers_host(other.hosts, host) && may_win(served, other, host);
    };
    if (!other.verify_error.empty() || std::ranges::none_of(hosts, takes)) continue;
    served.replaced_file = other.file;
    return;
  }
  for (const Report::Certificate& before : previous.certificates) {
    const auto has_lost_trust = [&](const std::string& host) {
      return covers_host(hosts, host) && covers_host(before.hosts, host) && !has_trusted(host);
    };
    if (before.replaced_until > now && before.file == printable(served.file)) {
      served.replaced_file = before.replaced_file;
      served.replaced_until = before.replaced_until;
    } else if (before.is_verified && before.not_after > now &&
               (std::ranges::any_of(hosts, has_lost_trust) ||
                std::ranges::any_of(before.hosts, has_lost_trust))) {
      served.replaced_file = before.file;
      served.replaced_until = before.not_after;
    }
  }
}

}  // namespace

std::string verify_chain(X509* leaf, const std::vector<X509*>& chain) {
  const auto free_stack = [](STACK_OF(X509) * stack) { sk_X509_free(stack); };
  const std::unique_ptr<STACK_OF(X509), decltype(free_stack)> issuers{sk_X509_new_null()};
  for (X509* const issuer : chain) sk_X509_push(issuers.get(), issuer);
  const std::unique_ptr<X509_STORE_CTX, decltype(&X509_STORE_CTX_free)> context{
      X509_STORE_CTX_new(), X509_STORE_CTX_free};
  if (!context || X509_STORE_CTX_init(context.get(), system_store(), leaf, issuers.get()) != 1)
    return "out of memory";
  const bool is_verified = X509_verify_cert(context.get()) == 1;
  ERR_clear_error();
  return is_verified ? "" : X509_verify_cert_error_string(X509_STORE_CTX_get_error(context.get()));
}

void find_untrusted_replacements(Selection& selection, const Report& previous, std::int64_t now) {
  for (ValidCertificate& served : selection.served) {
    if (!served.listed || served.verify_error.empty()) continue;
    find_replaced(served, selection, previous, now);
    if (served.replaced_until == 0) continue;
    selection.stable.end = std::min(selection.stable.end, served.replaced_until);
  }
}

}  // namespace muster::edge::certs
