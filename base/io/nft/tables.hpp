#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "base/endpoint.hpp"
#include "base/io/netlink.hpp"
#include "base/io/nft/table_family.hpp"
#include "base/result.hpp"

/// Queries about an nftables table, and helpers to build and commit a batch. Errors are the
/// kernel's errno values, or name missing kernel features; Socket::detail() may have its message.
namespace muster::nft {

/// Returns true if the kernel supports nf_tables.
bool is_there(netlink::Socket& socket);

struct TableInfo {
  bool there = false;
  std::string comment;  // stored by Linux 5.10 and later
  std::uint32_t objects = 0;
  std::uint32_t flags = 0;  // NFT_TABLE_F_*: dormant, or owned by a process
};
Result<TableInfo> read_table(netlink::Socket& socket, TableFamily family, std::string_view table);

/// Returns the comment in the attributes of a table message.
std::string table_comment(netlink::Bytes attributes);

/// Calls `each` for the chains, rules, sets or objects that `request` (NFT_MSG_GET*) selects. An
/// empty `table` selects all tables, and `chain` selects one chain or its rules. A missing table or
/// chain has no objects. The result may be inconsistent if the ruleset changes meanwhile.
Result<void> read_objects(netlink::Socket& socket, std::uint8_t family, std::uint16_t request,
                          std::string_view table, std::string_view chain,
                          const std::function<void(const netlink::Message&)>& each);

/// Returns the conntrack timeout, in seconds, that a timeout policy of the table sets for `state`.
/// Returns nothing if the policy does not exist.
std::optional<std::uint32_t> read_flow_timeout(netlink::Socket& socket, Family family,
                                               std::string_view table, std::string_view policy,
                                               std::uint16_t state);

/// Calls `each` for every message in a dump of the set's elements. The dump may be inconsistent if
/// the ruleset changes meanwhile.
Result<void> dump_set(netlink::Socket& socket, TableFamily family, std::string_view table,
                      std::string_view set,
                      const std::function<void(const netlink::Message&)>& each);

/// Appends messages that delete a table. They also succeed if the table does not exist.
void write_removal(netlink::Writer& out, netlink::Socket& socket, std::string_view table,
                   TableFamily family);

/// Appends a message that deletes all rules of a chain.
void write_flush(netlink::Writer& out, netlink::Socket& socket, std::string_view table,
                 Family family, std::string_view chain);

/// Returns the ruleset's generation, which every transaction increments, or 0 on failure.
std::uint32_t generation(netlink::Socket& socket);

/// Ends the batch in `out` and applies it as one transaction.
Result<void> commit(netlink::Socket& socket, netlink::Writer& out);

}  // namespace muster::nft
