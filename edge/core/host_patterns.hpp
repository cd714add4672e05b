#pragma once

// A route's host is a name or one of three patterns:
//
//   *.example.org    one subdomain level
//   **.example.org   two or more levels, up to kMaxSubdomainDepth; only templates produce it
//   *                any host, if no other route matches

#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace muster::edge {

inline constexpr std::string_view kAnyHost = "*";
/// Each level costs one map lookup for a request that no earlier route matches.
inline constexpr std::size_t kMaxSubdomainDepth = 8;
/// A route for kAnyHost with exactly this path precedes all others, so that an ACME client
/// receives the challenges of every host.
inline constexpr std::string_view kAcmePath = "/.well-known/acme-challenge/";
/// The placeholder for the VHOST label in templates.
inline constexpr std::string_view kHostPlaceholder = "{hostname}";

/// Returns the hosts and patterns that match a lower-case name, in order of precedence.
std::vector<std::string> matching_hosts(std::string_view name);

/// Translates a regular expression for a host and its subdomains, such as `^.+\.example\.org$`.
/// Returns nothing for other expressions.
std::optional<std::vector<std::string>> hosts_of_regex(std::string_view regex);

/// Translates an HAProxy test of the host name, such as `hdr_end(host) -i .example.org`. Returns
/// nothing for other tests. The result may contain kHostPlaceholder.
std::optional<std::vector<std::string>> hosts_of_test(std::span<const std::string> test);

}  // namespace muster::edge
