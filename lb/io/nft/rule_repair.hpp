#pragma once

#include "base/io/netlink.hpp"
#include "base/result.hpp"
#include "lb/io/nft/link.hpp"
#include "lb/io/nft/schema.hpp"

namespace muster::lb::nft {

/// Compares the rules of one table with the schema, including the size classes and optional rules
/// that the table uses. Returns the needed change, and applies it unless `check_only` is set.
/// A change of `options.minimal_events` is applied too, but does not count as a needed change.
///
/// A table that must be replaced is left to the programmer, because it may still serve VIPs that
/// this process does not know yet.
Result<TableChange> repair_rules(netlink::Socket& socket, const SchemaOptions& options,
                                 bool check_only);

}  // namespace muster::lb::nft
