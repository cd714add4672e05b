// SPDX-License-Identifier: GPL-2.0-only
#pragma once

#include <string>
#include <vector>

namespace muster_ipset {

/// The parameters of one address family's rules.
struct FamilyRules {
  bool v6 = false;
  /// An unused address in the VIP range. Connections to rejecting VIPs are redirected there,
  /// because REJECT works only in the `filter` table, which runs after IPVS for outgoing packets.
  std::string unused_address = {};
  /// Conntrack matches for the connections to accept regardless of other rules.
  std::vector<std::string> accept = {};
};

struct Outcome {
  std::string problem = {};  // empty on success
  bool changed = false;
  /// The `filter` chains that have a DROP policy and no accept rule from muster, one per line.
  std::string dropping = {};
};

/// Installs exactly these rules, first in their chains, atomically for each table. Does nothing if
/// they are already installed. The sets must exist.
Outcome install(const FamilyRules& wanted);

/// Checks that install() would succeed, using temporary chains that no packet reaches.
Outcome check_support(const FamilyRules& wanted);

/// Removes all of muster's rules and appends a line per affected table to `removed`. Returns an
/// error message, or an empty string.
std::string remove(bool v6, std::string& removed);

}  // namespace muster_ipset
