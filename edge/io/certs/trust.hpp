#pragma once

// Detects a certificate that clients will reject, where they accepted its predecessor. The result
// never changes the selection, because the operator may be moving to a private authority.

#include <openssl/x509.h>
#include <string>
#include <vector>

#include "edge/io/certs/report.hpp"

namespace muster::edge::certs {

/// Returns why the chain does not verify against the system's authorities, or an empty string.
std::string verify_chain(X509* leaf, const std::vector<X509*>& chain);

/// Sets `replaced_file` and `replaced_until`. `previous` is the report of the last installation,
/// which has the certificates that were overwritten since.
void find_untrusted_replacements(Selection& selection, const Report& previous, std::int64_t now);

}  // namespace muster::edge::certs
