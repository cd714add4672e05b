#pragma once

#include <span>

#include "base/io/netlink.hpp"
#include "base/result.hpp"
#include "lb/core/plan.hpp"
#include "lb/io/kernel/removed_slots.hpp"

/// A slot's counter is deleted with the slot. When a deletion carries NLM_F_ECHO, the kernel
/// returns the element as it was after the new ruleset took effect. Reading the counter before the
/// transaction would miss the connections that arrive in between.
namespace muster::lb::nft {

/// Returns true if `commands` remove slots and the echo fits the socket's receive buffer. An
/// overflow would also discard the transaction's acknowledgment.
bool should_echo_removals(const netlink::Socket& socket, std::span<const Command> commands);

/// Commits the batch like commit(), and adds the echoed slots to `removed`.
Result<void> commit_with_echo(netlink::Socket& socket, netlink::Writer& out, RemovedSlots& removed);

}  // namespace muster::lb::nft
