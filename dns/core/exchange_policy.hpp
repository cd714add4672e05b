#pragma once

#include <chrono>
#include <cstddef>
#include <optional>
#include <span>

#include "base/time.hpp"
#include "dns/core/exchange_table.hpp"
#include "dns/core/reply.hpp"
#include "dns/core/upstream_pool.hpp"

// The rules by which the Forwarder retries one exchange and caches its result.
namespace muster::dns {

/// Returns the index in Exchange::order of an upstream that belongs to the exchange.
std::size_t place_of(const Exchange& exchange, std::size_t upstream);

unsigned max_attempts(const Exchange& exchange) noexcept;

/// Returns true if the OPT record may have caused the failure, which warrants a retry without it.
bool may_be_for_opt(const Exchange& exchange, const ReplyShape& shape) noexcept;

/// Limits the time for which the response of a fallback upstream is cached.
std::chrono::seconds max_cache_time(const Exchange& exchange, const ReplyShape& shape);

/// Returns true for a truncated response that omits the whole answer. Clients ignore TC over TCP,
/// and would conclude that the name has no such records.
bool omits_answer(const ReplyShape& shape) noexcept;

/// Keeps a truncated response in case TCP fails, unless an earlier one can already be relayed.
void keep_truncated(Exchange& exchange, std::span<const std::byte> reply, const ReplyShape& shape);

/// Returns the place of the next upstream to query over TCP after a failed TCP retry, if any.
std::optional<std::size_t> next_tcp_place(TimePoint now, const Exchange& exchange,
                                          const UpstreamPool& pool);

}  // namespace muster::dns
