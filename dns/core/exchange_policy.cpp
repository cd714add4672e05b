#include "dns/core/exchange_policy.hpp"

#include <algorithm>

#include "base/assert.hpp"
#include "dns/core/reply_cache.hpp"
#include "dns/core/upstream_query.hpp"

namespace muster::dns {

std::size_t place_of(const Exchange& exchange, std::size_t upstream) {
  const auto place = std::find(exchange.order.begin(), exchange.order.end(), upstream);
  MUSTER_ASSERT(place != exchange.order.end());
  return static_cast<std::size_t>(place - exchange.order.begin());
}

unsigned max_attempts(const Exchange& exchange) noexcept {
  // Two rounds, or four attempts for a single upstream, so that one lost packet causes no error.
  const auto upstreams = static_cast<unsigned>(exchange.order.size());
  if (exchange.ordered) return std::min(Exchange::kMaxAttempts, upstreams);
  return std::min(Exchange::kMaxAttempts, upstreams == 1 ? 4 : 2 * upstreams);
}

bool may_be_for_opt(const Exchange& exchange, const ReplyShape& shape) noexcept {
  if (!has_opt(exchange.query) || exchange.over_tcp) return false;
  switch (shape.rcode) {
    case rcode::kFormErr:
    case rcode::kNotImp:
    case rcode::kBadVers:
      return true;
    case rcode::kServFail:
      // OPT in the reply suggests EDNS support, but some servers merely echo it.
      return shape.opt_size == 0 || (exchange.order.size() == 1 && !wants_dnssec(exchange.query));
    default:
      return false;
  }
}

// A fallback may not know the names of the first upstream, which can recover at any time. A refusal
// is a setting rather than an outage, so it lasts longer.
std::chrono::seconds max_cache_time(const Exchange& exchange, const ReplyShape& shape) {
  constexpr std::chrono::seconds kAfterRefusal{60};
  if (exchange.skipped == 0) return ReplyCache::kMaxTtl;
  const bool positive =
      shape.rcode == rcode::kNoError && shape.has_queried_type && !shape.negative_ttl;
  if (!positive) return std::chrono::seconds{0};
  return exchange.refused.count() >= exchange.skipped ? kAfterRefusal : ReplyCache::kFailureTtl;
}

bool omits_answer(const ReplyShape& shape) noexcept {
  return shape.truncated && shape.rcode == rcode::kNoError && !shape.has_queried_type &&
         !shape.negative_ttl;
}

void keep_truncated(Exchange& exchange, std::span<const std::byte> reply, const ReplyShape& shape) {
  if (exchange.truncated_has_answer) return;
  exchange.truncated.assign(reply.begin(), reply.end());
  exchange.truncated_has_answer =
      shape.rcode == rcode::kNxDomain || (shape.rcode == rcode::kNoError && !omits_answer(shape));
}

std::optional<std::size_t> next_tcp_place(TimePoint now, const Exchange& exchange,
                                          const UpstreamPool& pool) {
  const std::size_t places = std::min<std::size_t>(exchange.order.size(), Exchange::kMaxAttempts);
  for (std::size_t place = 0; place < places; ++place) {
    const std::size_t upstream = exchange.order[place];
    // A list may repeat an upstream.
    if (exchange.asked_over_tcp[place_of(exchange, upstream)] || pool.uses_tls(upstream)) continue;
    // A partial answer now is better than the same answer after a connection timeout.
    if (exchange.truncated_has_answer && pool.health(upstream).is_down(now)) continue;
    return place;
  }
  return std::nullopt;
}

}  // namespace muster::dns
