#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string_view>

#include "base/io/netlink.hpp"
#include "base/io/nft/notifications.hpp"
#include "base/io/nft/owned_table.hpp"
#include "base/io/nft/tables.hpp"
#include "base/result.hpp"
#include "lb/io/nft/rules.hpp"

/// How a driver has batches carried out while it listens for other programs' changes.
/// Errors: what the kernel said; Socket::detail() may have its words.
namespace muster::lb::nft {

using muster::nft::causes_many_notifications;
using muster::nft::commit;
using muster::nft::dump_set;
using muster::nft::generation;
using muster::nft::is_there;
using muster::nft::read_objects;
using muster::nft::read_table;
using muster::nft::reconcile_table;
using muster::nft::TableChange;
using muster::nft::TableInfo;
using muster::nft::without_notifications;
using muster::nft::write_flush;
using muster::nft::write_removal;

/// From this number of commands, without_notifications() saves time.
inline constexpr std::size_t kNoticedCommands = 200;

/// Makes the table's set of bridges, on which answers pass the rules by, what it has to be: all
/// bridges, or none if br_netfilter brings bridged packets to the rules. `ids` as write_bridges()
/// has it. Returns what changed.
///
/// br_netfilter's settings are those of the calling thread's namespace. `elsewhere`: the sockets
/// are another's, where it is taken to be off.
///
/// `write_rules` can extend a transaction that adds bridges.
Result<std::size_t> publish_bridges(
    netlink::Socket& nft, netlink::Socket& routes, Family family, std::string_view table,
    std::string_view ids = {}, bool elsewhere = false,
    const std::function<Result<void>(netlink::Writer&)>& write_rules = {});

}  // namespace muster::lb::nft
