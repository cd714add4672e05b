#pragma once

// Parsers for the labels that need a dedicated section. Each returns nothing for an invalid value.

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "edge/core/dedicated_section.hpp"

namespace muster::edge {

/// Parses `realm:user:hash`, with a crypt(3) hash.
std::optional<BasicAuth> read_auth(std::string_view value);

/// Parses addresses and networks (`10.0.0.0/8`, `10.0.0.0/255.0.0.0`). One invalid entry
/// invalidates the list, because the intended access rule is then unknown.
std::optional<std::vector<Prefix>> read_networks(std::string_view value);

/// Parses the arguments of HAProxy's `balance` directive.
std::optional<std::string> read_balance(std::string_view value);

/// Returns the certificate's file name without its directory.
std::optional<std::string> read_certificate(std::string_view value);

/// Adds `bind` options to `dedicated`. Returns false for an unknown option, which may restrict
/// access.
bool read_bind_options(std::string_view value, DedicatedSection& dedicated);

/// Returns true for a duration in HAProxy's format, such as `30s` or `1500`.
bool is_duration(std::string_view text) noexcept;

}  // namespace muster::edge
