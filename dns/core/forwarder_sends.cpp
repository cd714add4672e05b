// The part of Forwarder that selects upstreams, schedules retries and falls back from EDNS. A
// `place` is an index into Exchange::order, and a `bare` query has no OPT record.

#include <algorithm>
#include <functional>

#include "dns/core/forwarder.hpp"
#include "dns/core/padding.hpp"
#include "dns/core/upstream_query.hpp"

namespace muster::dns {
namespace {

// Limits of the hedge delay: the query is sent again once the reply is clearly slower than usual.
constexpr Duration kMinHedge{20};
constexpr Duration kMaxHedge{400};
/// The earliest time of the last attempt. Earlier attempts cover packet loss, and a brief outage of
/// the network or the upstream would swallow them all.
constexpr Duration kLastAttemptDelay{1'000};

}  // namespace

// Sorts the best upstream first. Ties keep the configured order.
void Forwarder::rank(TimePoint now, const std::vector<std::size_t>& group,
                     std::vector<std::size_t>& out) const {
  const auto better = [&](std::size_t a, std::size_t b) {
    const bool a_down = health_[a].is_down(now);
    const bool b_down = health_[b].is_down(now);
    if (a_down != b_down) return b_down;
    return health_[a].expected(now) < health_[b].expected(now);
  };
  out.clear();
  for (const std::size_t upstream : group) {
    out.insert(std::upper_bound(out.begin(), out.end(), upstream, better), upstream);
  }
}

unsigned Forwarder::max_attempts(const Exchange& exchange) const noexcept {
  // Two rounds, or four attempts for a single upstream, so that one lost packet causes no error.
  const auto upstreams = static_cast<unsigned>(exchange.order.size());
  return std::min(kMaxAttempts, upstreams == 1 ? 4 : 2 * upstreams);
}

// Sends the query to the next upstream. Returns false if no attempt is left.
bool Forwarder::attempt(TimePoint now, Exchange& exchange, Actions& actions) {
  const auto upstreams = static_cast<unsigned>(exchange.order.size());
  const unsigned limit = max_attempts(exchange);
  for (; exchange.attempts < limit; ++exchange.attempts) {
    const std::size_t place = exchange.attempts % upstreams;
    // TLS is reliable, so repeating a pending query is useless.
    if (exchange.attempts >= upstreams && upstreams_[exchange.order[place]].tls) continue;
    send_to(now, exchange, place, actions);
    return true;
  }
  set_wake(exchange, exchange.deadline);
  return false;
}

void Forwarder::send_to(TimePoint now, Exchange& exchange, std::size_t place, Actions& actions) {
  const UpstreamHealth& health = health_[exchange.order[place]];
  const unsigned round = exchange.attempts / static_cast<unsigned>(exchange.order.size());
  const bool bare = goes_without_opt(now, exchange, place);
  ++exchange.attempts;
  if (!bare) send_copy(now, exchange, place, false, actions);
  const bool both = round == 0 && health.edns(now) == UpstreamHealth::Edns::doubtful &&
                    has_opt(exchange.query) && !wants_dnssec(exchange.query) &&
                    !upstreams_[exchange.order[place]].tls;  // see Send
  if (bare || both) send_copy(now, exchange, place, true, actions);
  const Duration usual = health.smoothed_rtt() + health.smoothed_rtt() / 2;
  const Duration hedge_delay =
      std::clamp(usual, kMinHedge, kMaxHedge) * (1U << std::min(round, 3U));
  const unsigned limit = max_attempts(exchange);
  if (exchange.attempts >= limit) return set_wake(exchange, exchange.deadline);
  // After a refusal, do not delay the last attempt: it may be the first retry of the one upstream
  // that can answer.
  const bool one_left = exchange.refusal.empty() && exchange.attempts + 1 == limit &&
                        exchange.attempts >= exchange.order.size();
  set_wake(exchange, one_left ? std::max(now + hedge_delay, exchange.started + kLastAttemptDelay)
                              : now + hedge_delay);
}

void Forwarder::send_copy(TimePoint now, Exchange& exchange, std::size_t place, bool bare,
                          Actions& actions) {
  ++exchange.outstanding;
  ++stats_.sent;
  exchange.sent_at[place] = now;
  const std::size_t upstream = exchange.order[place];
  const bool tls = upstreams_[upstream].tls;
  actions.sends.push_back({exchange.id, upstream, tls ? Transport::tls : Transport::udp, room()});
  std::vector<std::byte>& query = actions.sends.back().query;
  query = exchange.query;
  if (bare) remove_opt(query);
  if (tls) pad_query(query);
  exchange.bare[place] = exchange.bare[place] || bare;
}

// Some servers and middleboxes drop queries with OPT, so retries omit it. DNSSEC needs OPT, so such
// queries omit it only if the upstream is already known to have this problem.
bool Forwarder::goes_without_opt(TimePoint now, const Exchange& exchange,
                                 std::size_t place) const noexcept {
  if (!has_opt(exchange.query)) return false;
  const auto edns = health_[exchange.order[place]].edns(now);
  if (exchange.refused_opt[place] || edns == UpstreamHealth::Edns::none) return true;
  const auto upstreams = static_cast<unsigned>(exchange.order.size());
  if (exchange.attempts < upstreams) return false;
  const bool last = exchange.attempts + upstreams >= max_attempts(exchange);
  if (wants_dnssec(exchange.query)) return last && edns == UpstreamHealth::Edns::doubtful;
  return last || edns != UpstreamHealth::Edns::good;
}

// Returns true if the OPT record may have caused the failure, which warrants a retry without it.
bool Forwarder::may_be_for_opt(const Exchange& exchange, std::size_t place,
                               const ReplyShape& shape) noexcept {
  if (!has_opt(exchange.query) || exchange.over_tcp || exchange.bare[place]) return false;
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

void Forwarder::next_or_fail(TimePoint now, Exchange& exchange, Actions& actions) {
  if (exchange.over_tcp) return;
  // After a refusal, try only upstreams that have not been queried yet.
  if (exchange.attempts < std::min<std::size_t>(exchange.order.size(), kMaxAttempts)) {
    attempt(now, exchange, actions);
    return;
  }
  if (exchange.outstanding > 0) return;
  if (!exchange.refusal.empty()) {
    const std::vector<std::byte> refusal = std::move(exchange.refusal);
    return finish(now, exchange, refusal, actions);
  }
  ++stats_.unanswered;
  fail(now, exchange, ede::kNetworkError, actions);
}

// Retries after a lost connection: at an untried upstream if there is one, else once at the same.
void Forwarder::ask_anew(TimePoint now, Exchange& exchange, std::size_t upstream,
                         Actions& actions) {
  const bool has_untried_upstream = exchange.attempts < exchange.order.size();
  if (exchange.over_tcp || (exchange.asked_anew && !has_untried_upstream)) {
    return next_or_fail(now, exchange, actions);
  }
  ++stats_.asked_again;
  if (has_untried_upstream) return next_or_fail(now, exchange, actions);
  exchange.asked_anew = true;
  send_to(now, exchange, place_of(exchange, upstream), actions);
}

void Forwarder::on_time(TimePoint now, Actions& actions) {
  while (!timers_.empty() && timers_.front().first <= now) {
    const auto [due, id] = timers_.front();
    std::pop_heap(timers_.begin(), timers_.end(), std::greater<>{});
    timers_.pop_back();
    Exchange* const found = exchanges_.find(id);
    if (found == nullptr || found->wake != due) continue;
    Exchange& exchange = *found;
    if (now < exchange.deadline && !exchange.over_tcp &&
        exchange.attempts < max_attempts(exchange)) {
      if (attempt(now, exchange, actions)) ++stats_.hedged;
      continue;
    }
    ++stats_.unanswered;
    const std::size_t asked = std::min<std::size_t>(exchange.attempts, exchange.order.size());
    for (std::size_t i = 0; i < asked; ++i) note_failure(now, exchange.order[i], actions);
    if (!exchange.truncated.empty()) {
      finish_cut(now, exchange, actions);
    } else if (!exchange.refusal.empty()) {
      const std::vector<std::byte> refusal = std::move(exchange.refusal);
      finish(now, exchange, refusal, actions);
    } else {
      fail(now, exchange, ede::kNoReachableAuthority, actions);
    }
  }
}

}  // namespace muster::dns
