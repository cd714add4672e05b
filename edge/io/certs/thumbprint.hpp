#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace muster::edge::certs {

/// Returns the thumbprint (RFC 7638) of an ACME account key, given as PEM or as certbot's
/// private_key.json.
std::optional<std::string> thumbprint_of(std::string_view key_file);

}  // namespace muster::edge::certs
