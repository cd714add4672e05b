#include "edge/io/certs/choice.hpp"

#include <algorithm>
#include <map>
#include <memory>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <utility>

#include "edge/io/certs/fields.hpp"
#include "edge/io/certs/pem.hpp"

namespace muster::edge::certs {
namespace {

constexpr std::size_t kMaxChainLength = 8;

struct File {
  const Source* source = nullptr;
  Pem pem;
};
using Folder = std::vector<File>;

/// A certificate with its key and chain.
struct Pair {
  X509* leaf = nullptr;
  EVP_PKEY* key = nullptr;
  std::vector<X509*> chain;
};

bool key_matches(X509* certificate, EVP_PKEY* key) {
  const bool fit = X509_check_private_key(certificate, key) == 1;
  ERR_clear_error();
  return fit;
}

bool issued(X509* issuer, X509* subject) {
  const bool by_itself =
      X509_NAME_cmp(X509_get_subject_name(subject), X509_get_issuer_name(subject)) == 0;
  return !by_itself && X509_check_issued(issuer, subject) == X509_V_OK;
}

/// Prefers a key in the same file.
EVP_PKEY* find_key(X509* certificate, const File& file, const Folder& folder) {
  for (const Key& key : file.pem.keys) {
    if (key_matches(certificate, key.get())) return key.get();
  }
  for (const File& other : folder) {
    for (const Key& key : other.pem.keys) {
      if (key_matches(certificate, key.get())) return key.get();
    }
  }
  return nullptr;
}

X509* find_issuer(X509* subject, const Folder& folder) {
  for (const File& file : folder) {
    for (const Certificate& other : file.pem.certificates) {
      if (issued(other.get(), subject)) return other.get();
    }
  }
  return nullptr;
}

Pair pair_up(const File& file, const Folder& folder) {
  Pair pair;
  for (const Certificate& certificate : file.pem.certificates) {
    if (pair.leaf == nullptr && (pair.key = find_key(certificate.get(), file, folder)) != nullptr) {
      pair.leaf = certificate.get();
    } else {
      pair.chain.push_back(certificate.get());
    }
  }
  X509* last = pair.leaf;
  while (pair.chain.size() < kMaxChainLength && file.pem.certificates.size() == 1 &&
         last != nullptr) {
    last = find_issuer(last, folder);
    if (last != nullptr) pair.chain.push_back(last);
  }
  return pair;
}

bool is_issuer_of_another(X509* certificate, const Folder& folder) {
  return std::ranges::any_of(folder, [certificate](const File& file) {
    return std::ranges::any_of(file.pem.certificates, [certificate](const Certificate& other) {
      return issued(certificate, other.get());
    });
  });
}

std::string missing_key_reason(const File& file, const Folder& folder) {
  // A CA certificate next to a certificate that it issued needs no key.
  if (is_issuer_of_another(file.pem.certificates.front().get(), folder)) return {};
  if (!file.pem.keys.empty()) return "the private key does not match the certificate";
  return "no private key was found for the certificate";
}

/// Loads the certificate as HAProxy does at startup. This detects a weak key, for example.
std::string openssl_rejection(const Pair& pair) {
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

std::string rejection_reason(const Pair& pair, std::int64_t now) {
  const std::int64_t begins = unix_time(X509_get0_notBefore(pair.leaf));
  const std::int64_t ends = unix_time(X509_get0_notAfter(pair.leaf));
  if (ends <= now) return "the certificate expired on " + day_of(ends);
  if (begins > now) return "the certificate is not valid until " + day_of(begins);
  return openssl_rejection(pair);
}

void choose_in(const Folder& folder, std::int64_t now, Choice& choice) {
  for (const File& file : folder) {
    std::string why = file.pem.problem;
    if (!file.pem.certificates.empty()) {
      const Pair pair = pair_up(file, folder);
      if (pair.leaf == nullptr) {
        if (why.empty()) why = missing_key_reason(file, folder);
      } else if (why = rejection_reason(pair, now); why.empty()) {
        choice.served.push_back({.file = file.source->file,
                                 .pem = pem_text(pair.leaf, pair.chain, pair.key),
                                 .hosts = hosts_of(pair.leaf),
                                 .begins = unix_time(X509_get0_notBefore(pair.leaf)),
                                 .ends = unix_time(X509_get0_notAfter(pair.leaf)),
                                 .key_kind = EVP_PKEY_base_id(pair.key)});
      }
    }
    if (!why.empty()) choice.refused.push_back({file.source->file, std::move(why)});
  }
}

/// A host can have one certificate for each key type.
bool supersedes(const Served& other, const Served& served) {
  return other.key_kind == served.key_kind && !served.hosts.empty() &&
         std::ranges::includes(other.hosts, served.hosts);
}

}  // namespace

Choice choose(const std::vector<Source>& sources, std::int64_t now) {
  std::map<std::string, Folder> folders;
  for (const Source& source : sources) {
    const std::size_t slash = source.file.rfind('/');
    const std::string folder = slash == std::string::npos ? "" : source.file.substr(0, slash);
    folders[folder].push_back({&source, read_pem(source.bytes)});
  }
  Choice choice;
  for (const auto& [name, folder] : folders) choose_in(folder, now, choice);
  arrange(choice);
  return choice;
}

/// Among certificates for the same hosts, lists the one that expires last, then the first by name.
void arrange(Choice& choice) {
  std::ranges::sort(choice.served, {}, &Served::file);
  std::ranges::sort(choice.refused, {}, &Refused::file);
  for (Served& served : choice.served) {
    served.listed = std::ranges::none_of(choice.served, [&served](const Served& other) {
      const bool preferred =
          other.ends != served.ends ? other.ends > served.ends : &other < &served;
      return preferred && supersedes(other, served);
    });
  }
}

}  // namespace muster::edge::certs
