#pragma once

// Domains that the operator has reserved for Marathon groups (`edge.domains`).

#include <string>
#include <string_view>
#include <vector>

#include "edge/core/rules.hpp"

namespace muster::edge {

/// Returns the most specific reservation of a host or host pattern, or null.
const ReservedDomains::value_type* find_reservation(std::string_view host,
                                                    const ReservedDomains& domains);

/// Returns the reserved groups that contain the app.
std::vector<std::string> reserved_groups_of(std::string_view app, const ReservedDomains&);

/// Removes the hosts that are reserved for other groups from the app's rules, and reports them.
void enforce_reservations(std::string_view app, const ReservedDomains&, AppRules& rules);

/// Returns routes without an app that match everything in the reserved domains. They have the
/// lowest precedence there, and keep requests from reaching wildcards outside the domain.
AppRules domain_boundaries(const ReservedDomains&);

}  // namespace muster::edge
