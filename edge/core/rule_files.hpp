#pragma once

// Interprets the operator's rules in http.cfg and tcp.cfg.

#include <array>
#include <set>
#include <string>
#include <string_view>

namespace muster::edge {

inline constexpr std::array<const char*, 2> kRuleFiles{"http.cfg", "tcp.cfg"};

/// Takes the place of a rule file whose access rules cannot be loaded, and closes its ports.
inline constexpr std::string_view kClosedRules =
    "# Closed by muster, because the access rules cannot be loaded.\n"
    "tcp-request connection reject\n"
    "disabled\n";

/// Returns true if the text may restrict access. The text need not be valid.
bool has_access_rules(std::string_view text);

/// Rewrites `http-request allow` so that it skips only the later rules in `rules`. HAProxy would
/// also skip muster's route lookup, which follows them.
std::string with_scoped_allow(std::string_view rules);

/// Returns the lists, maps, error pages, scripts and TLS files that the text refers to.
std::set<std::string> referenced_files(std::string_view text);

}  // namespace muster::edge
