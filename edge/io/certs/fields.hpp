#pragma once

#include <cstdint>
#include <openssl/x509.h>
#include <string>
#include <vector>

namespace muster::edge::certs {

/// Returns the names by which HAProxy selects a certificate, sorted and in lowercase.
std::vector<std::string> hosts_of(const X509* certificate);

/// Returns true if the sorted `hosts` have the host or its wildcard.
bool covers_host(const std::vector<std::string>& hosts, const std::string& host);

/// Returns Unix time, or 0 if the value is invalid.
std::int64_t unix_time(const ASN1_TIME* time);

/// Returns the UTC date, such as "2026-12-31".
std::string format_date(std::int64_t unix_time);

/// Encodes a certificate, its chain and its key as PEM.
std::string pem_text(X509* certificate, const std::vector<X509*>& chain, EVP_PKEY* key);

}  // namespace muster::edge::certs
