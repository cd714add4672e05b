#include "edge/io/certs/selection.hpp"

#include <algorithm>
#include <map>
#include <memory>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <utility>

#include "edge/io/certs/fields.hpp"
#include "edge/io/certs/pem.hpp"
#include "edge/io/certs/trust.hpp"

namespace muster::edge::certs {
namespace {

constexpr std::size_t kMaxChainLength = 8;

struct File {
  const Source* source = nullptr;
  Pem pem;
};
using Directory = std::vector<File>;

/// A certificate with its key and chain.
struct CertifiedKey {
  X509* leaf = nullptr;
  EVP_PKEY* key = nullptr;
  std::vector<X509*> chain;
};

bool key_matches(X509* certificate, EVP_PKEY* key) {
  const bool matches = X509_check_private_key(certificate, key) == 1;
  ERR_clear_error();
  return matches;
}

bool is_self_signed(const X509* certificate) {
  return X509_NAME_cmp(X509_get_subject_name(certificate), X509_get_issuer_name(certificate)) == 0;
}

bool issued(X509* issuer, X509* subject) {
  return !is_self_signed(subject) && X509_check_issued(issuer, subject) == X509_V_OK;
}

/// Prefers a key in the same file.
EVP_PKEY* find_key(X509* certificate, const File& file, const Directory& directory) {
  for (const Key& key : file.pem.keys) {
    if (key_matches(certificate, key.get())) return key.get();
  }
  for (const File& other : directory) {
    for (const Key& key : other.pem.keys) {
      if (key_matches(certificate, key.get())) return key.get();
    }
  }
  return nullptr;
}

X509* find_issuer(X509* subject, const Directory& directory) {
  for (const File& file : directory) {
    for (const Certificate& other : file.pem.certificates) {
      if (issued(other.get(), subject)) return other.get();
    }
  }
  return nullptr;
}

CertifiedKey find_key_and_chain(const File& file, const Directory& directory) {
  CertifiedKey pair;
  for (const Certificate& certificate : file.pem.certificates) {
    if (pair.leaf == nullptr &&
        (pair.key = find_key(certificate.get(), file, directory)) != nullptr) {
      pair.leaf = certificate.get();
    } else {
      pair.chain.push_back(certificate.get());
    }
  }
  X509* last = pair.leaf;
  while (pair.chain.size() < kMaxChainLength && file.pem.certificates.size() == 1 &&
         last != nullptr) {
    last = find_issuer(last, directory);
    if (last != nullptr) pair.chain.push_back(last);
  }
  return pair;
}

bool is_issuer_of_another(X509* certificate, const Directory& directory) {
  return std::ranges::any_of(directory, [certificate](const File& file) {
    return std::ranges::any_of(file.pem.certificates, [certificate](const Certificate& other) {
      return issued(certificate, other.get());
    });
  });
}

std::string missing_key_reason(const File& file, const Directory& directory) {
  // A CA certificate next to a certificate that it issued needs no key.
  if (is_issuer_of_another(file.pem.certificates.front().get(), directory)) return {};
  if (!file.pem.keys.empty()) return "the private key does not match the certificate";
  return "no private key was found for the certificate";
}

/// Loads the certificate as HAProxy does at startup. This detects a weak key, for example.
std::string openssl_rejection(const CertifiedKey& pair) {
  const std::unique_ptr<SSL_CTX, decltype(&SSL_CTX_free)> context{SSL_CTX_new(TLS_server_method()),
                                                                  SSL_CTX_free};
  bool good = context && SSL_CTX_use_certificate(context.get(), pair.leaf) == 1 &&
              SSL_CTX_use_PrivateKey(context.get(), pair.key) == 1;
  for (X509* const next : pair.chain) {
    good = good && SSL_CTX_add1_chain_cert(context.get(), next) == 1;
  }
  if (good) return {};
  const char* const reason = ERR_reason_error_string(ERR_peek_error());
  ERR_clear_error();
  return "OpenSSL rejected the certificate: " +
         std::string{reason == nullptr ? "no reason given" : reason};
}

std::string rejection_reason(const CertifiedKey& pair, std::int64_t now) {
  const std::int64_t not_before = unix_time(X509_get0_notBefore(pair.leaf));
  const std::int64_t not_after = unix_time(X509_get0_notAfter(pair.leaf));
  if (not_after <= now) return "the certificate expired on " + format_date(not_after);
  if (not_before > now) return "the certificate is not valid until " + format_date(not_before);
  return openssl_rejection(pair);
}

/// Shortens `period`, which contains `now`, so that the certificate's validity is constant in it.
void limit_to_validity(Period& period, const X509* certificate, std::int64_t now) {
  for (const ASN1_TIME* date :
       {X509_get0_notBefore(certificate), X509_get0_notAfter(certificate)}) {
    const std::int64_t time = unix_time(date);
    if (time <= now) {
      period.begin = std::max(period.begin, time);
    } else {
      period.end = std::min(period.end, time);
    }
  }
}

/// Describes a valid file that has only keys or only CA certificates.
std::string supplement_use(const File& file, const Directory& directory) {
  if (!file.pem.certificates.empty()) return "contains the issuer of another certificate";
  for (const File& other : directory) {
    for (const Certificate& certificate : other.pem.certificates) {
      const auto matches = [&](const Key& key) {
        return key_matches(certificate.get(), key.get());
      };
      if (std::ranges::any_of(file.pem.keys, matches)) {
        return "contains the key of " + other.source->file;
      }
    }
  }
  return "unused: no certificate in its directory matches this key";
}

void select_in_directory(const Directory& directory, std::int64_t now, Selection& selection) {
  for (const File& file : directory) {
    std::string reason = file.pem.problem;
    if (!file.pem.certificates.empty()) {
      const CertifiedKey pair = find_key_and_chain(file, directory);
      if (pair.leaf != nullptr) limit_to_validity(selection.stable, pair.leaf, now);
      if (pair.leaf == nullptr) {
        if (reason.empty()) reason = missing_key_reason(file, directory);
      } else if (reason = rejection_reason(pair, now); reason.empty()) {
        selection.served.push_back({.file = file.source->file,
                                    .pem = pem_text(pair.leaf, pair.chain, pair.key),
                                    .hosts = hosts_of(pair.leaf),
                                    .not_before = unix_time(X509_get0_notBefore(pair.leaf)),
                                    .not_after = unix_time(X509_get0_notAfter(pair.leaf)),
                                    .key_type = EVP_PKEY_base_id(pair.key),
                                    .self_signed = is_self_signed(pair.leaf),
                                    .verify_error = verify_chain(pair.leaf, pair.chain)});
        continue;
      } else if (const std::int64_t end = unix_time(X509_get0_notAfter(pair.leaf)); end <= now) {
        selection.expired.push_back(
            {.file = file.source->file, .pem = {}, .hosts = hosts_of(pair.leaf), .not_after = end});
      }
    }
    if (reason.empty()) {
      selection.unused.push_back({file.source->file, supplement_use(file, directory)});
    } else {
      selection.rejected.push_back({file.source->file, std::move(reason)});
    }
  }
}

/// A host can have one certificate for each key type. Ties go to the first file by name.
bool supersedes(const ValidCertificate& other, const ValidCertificate& served) {
  const bool preferred =
      other.not_after != served.not_after ? other.not_after > served.not_after : &other < &served;
  return preferred && other.self_signed == served.self_signed &&
         other.key_type == served.key_type && !served.hosts.empty() &&
         std::ranges::includes(other.hosts, served.hosts);
}

/// Takes the hosts that have an issued certificate from a self-signed one. HAProxy itself would
/// prefer an exact name to a wildcard, and ECDSA to RSA.
void yield_to_issued(ValidCertificate& served, const std::vector<ValidCertificate>& all) {
  std::vector<std::string> hosts = served.hosts;
  for (const ValidCertificate& other : all) {
    const auto is_covered = [&other](const std::string& host) {
      return covers_host(other.hosts, host);
    };
    if (other.self_signed || std::erase_if(hosts, is_covered) == 0) continue;
    served.superseded = "it is self-signed, and " + other.file + " has an issued certificate";
  }
  if (served.superseded.empty()) return;
  // A common name such as "My Company" is not a host, and would be invalid in the crt-list.
  std::erase_if(hosts, [](const std::string& host) {
    return host.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789*.-_") != std::string::npos;
  });
  served.listed = !hosts.empty();
  served.remaining_hosts = std::move(hosts);
}

}  // namespace

Selection select_certificates(const std::vector<Source>& sources, std::int64_t now) {
  std::map<std::string, Directory> directories;
  for (const Source& source : sources) {
    const std::size_t slash = source.file.rfind('/');
    const std::string directory = slash == std::string::npos ? "" : source.file.substr(0, slash);
    directories[directory].push_back({&source, read_pem(source.bytes)});
  }
  Selection selection;
  for (const auto& [name, directory] : directories) select_in_directory(directory, now, selection);
  sort_and_deduplicate(selection);
  return selection;
}

void sort_and_deduplicate(Selection& selection) {
  std::ranges::sort(selection.served, {}, &ValidCertificate::file);
  std::ranges::sort(selection.rejected, {}, &RejectedFile::file);
  for (ValidCertificate& served : selection.served) {
    const auto other = std::ranges::find_if(
        selection.served,
        [&served](const ValidCertificate& one) { return supersedes(one, served); });
    served.listed = other == selection.served.end();
    served.superseded.clear();
    served.remaining_hosts.clear();
    if (!served.listed) {
      served.superseded =
          other->file + " has the same hosts, and " +
          (other->not_after > served.not_after ? "expires later" : "the same expiry");
    } else if (served.self_signed) {
      yield_to_issued(served, selection.served);
    }
  }
}

}  // namespace muster::edge::certs
