#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "base/endpoint.hpp"
#include "base/io/netlink.hpp"
#include "base/io/nft/table_family.hpp"
#include "base/result.hpp"

/// Installs and repairs all of muster's nftables tables.
///
/// A feature declares a table as the messages that would create it. reconcile_table() compares them
/// with the kernel and applies the difference in one transaction. Sets and stateful objects stay in
/// place, so counters, affinity and connections survive a repair.
///
/// Each rule carries a digest of its expressions in a private note (TableWriter), which no other
/// program writes. A comparison therefore needs no history: it also finds a rule that was edited
/// while no daemon ran. Errors are the kernel's.
namespace muster::nft {

struct TableSpec {
  using Declare = std::function<void(netlink::Writer&)>;

  std::string name;
  TableFamily family = Family::v4;
  /// Appends the table and its sets, objects, chains and rules. A set that gets elements here has
  /// no others. Without this function, the table must not exist.
  Declare structure = {};
  /// Appends the elements of all sets that packets do not fill. Without this function, the caller
  /// maintains the elements.
  Declare elements = {};
  /// If false, `elements` only fills a new table.
  bool compare_elements = true;
  /// Set it if other threads or processes also write the table. A transaction then applies only if
  /// the ruleset has not changed since the functions above were called.
  bool has_other_writers = false;
};

/// In order of extent.
enum class TableChange : std::uint8_t {
  none,
  elements,
  rules,  // also chains, sets and objects
  table,  // the table is created, replaced or removed
};

/// Returns the change that the table needs, and applies it unless it exceeds `limit`.
Result<TableChange> reconcile_table(netlink::Socket& socket, const TableSpec& spec,
                                    TableChange limit = TableChange::table);

/// Calls reconcile_table() for both families. Returns the number of tables changed.
Result<std::size_t> reconcile_tables(netlink::Socket& socket,
                                     const std::function<TableSpec(Family)>& spec_of);

/// Removes the table in both families. Returns the number of tables removed.
Result<std::size_t> remove_tables(netlink::Socket& socket, std::string_view name);

}  // namespace muster::nft
