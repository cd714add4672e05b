// The part of Forwarder that handles upstream replies, updates upstream health and replies to
// clients.

#include <algorithm>

#include "dns/core/answer.hpp"
#include "dns/core/forwarder.hpp"
#include "dns/core/forwarder_parts.hpp"
#include "dns/core/octets.hpp"
#include "dns/core/relayed_reply.hpp"
#include "dns/core/upstream_query.hpp"

namespace muster::dns {
namespace {

using MessageBytes = std::vector<std::byte>;

// Adds the question to an error reply that has only a header. glibc ignores a reply without it.
MessageBytes with_question(std::span<const std::byte> header, std::span<const std::byte> question) {
  MessageBytes out{header.begin(), header.end()};
  write16(&out[4], 1);
  out.insert(out.end(), question.begin(), question.end());
  return out;
}

// Returns the reply in the form that clients expect, or nothing if it needs no change.
std::optional<MessageBytes> normalize_reply(std::span<const std::byte> reply,
                                            const ReplyShape& shape,
                                            std::span<const std::byte> query,
                                            std::size_t question_end) {
  std::optional<MessageBytes> normalized = for_clients(reply, shape);
  if (normalized) reply = *normalized;
  if (reply.size() == kHeaderSize) {
    normalized = with_question(reply, question_of(query, question_end));
    reply = *normalized;
  }
  if (shape.opt_size == 0 && has_opt(query)) normalized = with_opt(reply, query);
  return normalized;
}

// NXDOMAIN is a valid answer, and so is YXDOMAIN for an overlong DNAME result (RFC 6672 §2.2).
bool is_failure(std::uint16_t code) {
  return code != rcode::kNoError && code != rcode::kNxDomain && code != rcode::kYxDomain;
}

}  // namespace

bool Forwarder::on_reply(TimePoint now, ExchangeId id, std::size_t upstream, Transport transport,
                         std::uint16_t message_id, std::span<const std::byte> reply,
                         Actions& actions) {
  Exchange* const found = exchanges_.find(id);
  if (found == nullptr) return true;  // a late reply to a finished exchange
  Exchange& exchange = *found;
  write16(&exchange.query[0], message_id);
  const bool matches = answers_question(reply, exchange.query);
  write16(&exchange.query[0], 0);
  const auto shape = walk_reply(reply);
  if (!matches || !shape) {
    ++stats_.mismatched;
    // A reply over TCP, or a matching one over TLS, cannot be spoofed, so no better reply will
    // come.
    const bool is_final = transport == Transport::tcp || (transport == Transport::tls && matches);
    if (is_final) on_error(now, id, upstream, transport, actions);
    return is_final;
  }
  const std::size_t place = place_of(exchange, upstream);
  const bool failed = is_failure(shape->rcode);
  if (transport != Transport::tcp) note_reply(now, exchange, place, *shape);
  if (exchange.outstanding > 0) --exchange.outstanding;
  const std::optional<MessageBytes> normalized =
      normalize_reply(reply, *shape, exchange.query, exchange.question_end);
  if (normalized) reply = *normalized;

  if (shape->truncated && transport == Transport::udp) {
    if (exchange.over_tcp) return true;
    exchange.over_tcp = true;
    ++exchange.outstanding;
    ++stats_.tcp_retries;
    exchange.truncated.assign(reply.begin(), reply.end());
    actions.sends.push_back({id, upstream, Transport::tcp, exchange.query});
    if (exchange.bare[place]) remove_opt(actions.sends.back().query);
    set_wake(exchange, exchange.deadline);
    return true;
  }
  if (failed) {
    if (transport == Transport::tcp) {
      finish_cut(now, exchange, actions);
      return true;
    }
    const bool retry_without_opt = may_be_for_opt(exchange, place, *shape);
    // Keep the failure for the client, unless OPT caused it. A SERVFAIL may have an extended error.
    if (exchange.refusal.empty() && (!retry_without_opt || shape->rcode == rcode::kServFail)) {
      exchange.refusal.assign(reply.begin(), reply.end());
    }
    if (retry_without_opt) {
      exchange.refused_opt[place] = shape->rcode != rcode::kServFail;
      send_copy(now, exchange, place, true, actions);
      return true;
    }
    // Another upstream may succeed.
    next_or_fail(now, exchange, actions);
    return true;
  }
  note_silent(now, exchange, actions);
  finish(now, exchange, reply, actions);
  return true;
}

std::size_t Forwarder::place_of(const Exchange& exchange, std::size_t upstream) {
  const auto place = std::find(exchange.order.begin(), exchange.order.end(), upstream);
  MUSTER_ASSERT(place != exchange.order.end());  // the query was sent there
  return static_cast<std::size_t>(place - exchange.order.begin());
}

void Forwarder::note_reply(TimePoint now, Exchange& exchange, std::size_t place,
                           const ReplyShape& shape) {
  TimePoint& sent = exchange.sent_at[place];
  UpstreamHealth& health = health_[exchange.order[place]];
  if (sent != TimePoint{}) health.record_rtt(now, sent);
  sent = {};
  health.record_reply();
  if (!has_opt(exchange.query) || is_failure(shape.rcode)) return;
  if (shape.opt_size != 0 || !exchange.bare[place]) {
    health.record_edns_success();
  } else {
    health.record_edns_failure(now, exchange.refused_opt[place]);
  }
}

// Another upstream has replied, so the elapsed time is a lower bound on the RTT of the silent ones.
void Forwarder::note_silent(TimePoint now, const Exchange& exchange, Actions& actions) {
  for (std::size_t place = 0; place < exchange.order.size(); ++place) {
    const TimePoint sent = exchange.sent_at[place];
    UpstreamHealth& health = health_[exchange.order[place]];
    if (sent == TimePoint{} || now - sent <= health.smoothed_rtt()) continue;
    health.record_rtt(now, sent);
    if (health.should_check(now)) actions.suspects.push_back(exchange.order[place]);
  }
}

void Forwarder::note_failure(TimePoint now, std::size_t upstream, Actions& actions) {
  health_[upstream].record_failure(now);
  if (health_[upstream].should_check(now)) actions.suspects.push_back(upstream);
}

void Forwarder::on_error(TimePoint now, ExchangeId id, std::size_t upstream, Transport transport,
                         Actions& actions) {
  note_failure(now, upstream, actions);
  Exchange* const found = exchanges_.find(id);
  if (found == nullptr) return;
  Exchange& exchange = *found;
  if (exchange.outstanding > 0) --exchange.outstanding;
  if (transport == Transport::tcp) return finish_cut(now, exchange, actions);
  next_or_fail(now, exchange, actions);
}

void Forwarder::on_connection_lost(TimePoint now, std::size_t upstream, bool was_open,
                                   std::span<const ExchangeId> exchanges, Actions& actions) {
  note_failure(now, upstream, actions);
  for (const ExchangeId id : exchanges) {
    Exchange* const exchange = exchanges_.find(id);
    if (exchange == nullptr) continue;
    if (exchange->outstanding > 0) --exchange->outstanding;
    if (was_open) {
      ask_anew(now, *exchange, upstream, actions);
    } else {
      next_or_fail(now, *exchange, actions);
    }
  }
}

// The TCP retry failed, so reply with the truncated UDP response.
void Forwarder::finish_cut(TimePoint now, Exchange& exchange, Actions& actions) {
  const MessageBytes truncated = std::move(exchange.truncated);
  finish(now, exchange, truncated, actions);
}

void Forwarder::fail(TimePoint now, Exchange& exchange, std::uint16_t extended_error,
                     Actions& actions) {
  Query query;
  MessageBytes reply(kMinUdpSize);
  if (parse_query(exchange.query, query) == QueryVerdict::ok) {
    reply.resize(empty_reply(exchange.query, query, rcode::kServFail, extended_error, true, reply));
  }
  finish(now, exchange, reply, actions);
}

void Forwarder::finish(TimePoint now, Exchange& exchange, std::span<const std::byte> reply,
                       Actions& actions) {
  ReplyShape shape = shape_of(reply);
  // On failure, serve a stale cache entry if there is one (RFC 8767).
  std::optional<MessageBytes> stale;
  if (is_failure(shape.rcode)) stale = cache_.stale(now, exchange.key);
  if (stale) {
    reply = *stale;
    shape = shape_of(reply);
    stats_.cache_stale += exchange.waiters.size();
  } else if (!exchange.given_up) {
    cache_.store(now, exchange.key, reply, shape);
  }
  const auto upstream_question = question_of(exchange.query, exchange.question_end);
  const std::size_t share = kMaxBurst / std::max<std::size_t>(1, exchange.waiters.size());
  const auto size_limit =
      static_cast<std::uint16_t>(std::clamp(share, kDefaultUdpSize, kMaxMessageSize));
  for (Waiter& waiter : exchange.waiters) {
    waiter.limit = std::min(waiter.limit, size_limit);
    const auto question = waiter.question.empty() ? upstream_question : std::span{waiter.question};
    actions.replies.push_back(reply_to(waiter, question, reply, shape));
  }
  actions.done.push_back(exchange.id);
  close_exchange(exchange);
  if (!exchanges_.empty()) return;
  timers_.clear();
  by_age_.clear();
}

// Adapts a reply to one client: its message ID, letter case, size limit and EDNS options.
Forwarder::Deliver Forwarder::reply_to(const Waiter& waiter, std::span<const std::byte> question,
                                       std::span<const std::byte> reply, const ReplyShape& shape) {
  const std::size_t added = room_for(waiter.opt);
  const std::size_t limit = waiter.limit - added;
  MessageBytes out = room();
  std::size_t size = reply.size();
  std::size_t opt_size = shape.opt_size;
  out.reserve(std::min(size, limit) + added);
  if (size <= limit) {
    out.assign(reply.begin(), reply.end());
  } else {
    out.resize(limit);
    size = cut_reply(reply, shape, limit, out.data()).size;
    opt_size = std::min(opt_size, kOptSize);
  }
  out.resize(size + added);
  out.resize(say_to_client(waiter.opt, out.data(), size, opt_size));
  write16(&out[0], waiter.id);
  out[3] |= std::byte{flag::kRecursionAvailable};  // regardless of the upstream's flag
  if (out.size() >= kHeaderSize + question.size() && out[5] == std::byte{1}) {
    std::copy(question.begin(), question.end(), out.begin() + kHeaderSize);
  }
  const auto code = static_cast<std::uint16_t>(std::to_integer<unsigned>(out[3]) & 15U);
  return {waiter.client, std::move(out), code};
}

}  // namespace muster::dns
