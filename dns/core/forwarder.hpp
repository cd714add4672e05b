#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/time.hpp"
#include "dns/core/exchange_table.hpp"
#include "dns/core/message_writer.hpp"
#include "dns/core/query.hpp"
#include "dns/core/reply.hpp"
#include "dns/core/reply_cache.hpp"
#include "dns/core/types.hpp"
#include "dns/core/upstream.hpp"
#include "dns/core/upstream_health.hpp"
#include "dns/core/upstream_pool.hpp"

namespace muster::dns {

struct ForwarderOptions {
  std::vector<Upstream> upstreams;
  std::map<std::string, std::vector<Upstream>> zone_upstreams;  // wire name -> its own upstreams
  Duration budget{2500};  // containers give up after 3 s (timeout:1 attempts:3)
  /// An expired cache entry is served after this time (RFC 8767 §5). The lookup continues until
  /// `ordered_budget`, and refreshes the entry.
  Duration stale_budget{1800};
  unsigned parallel = 1;         // upstreams asked at once; 2 is what Spartan did
  std::size_t cache_octets = 0;  // 0: no cache
  /// Whether `upstreams`, and the lists in `zone_upstreams`, are tried in order (OrderedAttempt).
  /// Otherwise the upstreams of a list are equivalent, and the fastest one is preferred.
  bool ordered_upstreams = false;
  bool ordered_zones = false;
  /// Whether `upstreams` replace the host's resolver, which queries `home.arpa` (RFC 8375 §4).
  bool forwards_home_arpa = false;
  Duration ordered_budget{4800};  // glibc waits 5 s for a server by default
};

/// Relays queries to upstreams: which to ask, when to ask another, which reply to believe and
/// what each client gets. Sockets, ids and ports are the caller's; it makes the sends in
/// Actions and reports what came of them.
///
/// Equal questions of several clients share one exchange, which also ends a forwarding loop: the
/// query that comes back finds itself already in flight. Not thread-safe; each worker has one.
class Forwarder {
 public:
  /// Above it the oldest makes room: who asks for ever new names of silent servers stops nobody.
  static constexpr std::size_t kMaxExchanges = ExchangeTable::kMaxExchanges;
  /// Of all exchanges. One may have them all, whose replies are then made at once.
  static constexpr std::size_t kMaxWaiters = 65'536;
  /// Of such replies together: where they would be more, each is cut, over TCP as well.
  static constexpr std::size_t kMaxBurst = std::size_t{80} << 20;
  static constexpr unsigned kMaxAttempts = Exchange::kMaxAttempts;
  /// Of one exchange with ordered upstreams, where each attempt goes to another upstream.
  static constexpr unsigned kMaxRetransmissions = 4;
  /// Of one exchange: each upstream may be asked once more at the same time, without OPT.
  static constexpr unsigned kMaxSends = 2 * kMaxAttempts + kMaxRetransmissions;
  /// Over all zones; a configuration with more is refused. The machine's own may come on top.
  static constexpr std::size_t kMaxUpstreams = 256;
  static constexpr std::size_t kMaxTimers = ExchangeTable::kMaxTimers;

  using ExchangeId = Exchange::Id;

  /// Ask upstreams()[upstream] `query`, under an id of the caller's choice. An upstream with TLS is
  /// asked by Transport::tls and never otherwise; it has no question twice at a time.
  struct Send {
    ExchangeId exchange;
    std::size_t upstream;
    Transport transport;
    std::vector<std::byte> query;  // id 0
  };
  struct Deliver {
    std::uint64_t client;  // as given to ask()
    std::vector<std::byte> reply;
    std::uint16_t rcode;
  };
  struct Actions {
    std::vector<Send> sends;
    std::vector<Deliver> replies;
    std::vector<ExchangeId> done;  // forget the sends of these
    /// Upstreams that did not answer when they should have. Others may have, so that nobody else
    /// notices; whether they are well is for the caller to find out.
    std::vector<std::size_t> suspects;

    bool empty() const noexcept {
      return sends.empty() && replies.empty() && done.empty() && suspects.empty();
    }
  };

  struct Stats {
    std::uint64_t cache_hits = 0;
    std::uint64_t cache_stale = 0;  // of old replies, because nobody answered
    std::uint64_t prefetched = 0;
    std::uint64_t sent = 0;
    std::uint64_t coalesced = 0;
    std::uint64_t hedged = 0;
    std::uint64_t mismatched = 0;  // replies that were not to what we asked
    std::uint64_t questions = 0;   // exchanges; `sent` has their copies, too
    std::uint64_t unanswered = 0;  // of these, by anybody
    std::uint64_t refused = 0;     // over a bound
    std::uint64_t given_up = 0;    // exchanges, for newer ones: likewise
    std::uint64_t tcp_retries = 0;
    std::uint64_t asked_again = 0;  // because a TLS connection was cut
  };

  explicit Forwarder(ForwarderOptions);

  /// Counters go on where those of `before` are.
  void count_on_from(const Forwarder& before) noexcept { stats_ = before.stats_; }
  /// Takes over the cache entries whose upstreams are unchanged, as stale entries. `before` can
  /// still finish its exchanges.
  void inherit_cache(TimePoint now, Forwarder& before);

  /// All upstreams of all zones, each once.
  const std::vector<Upstream>& upstreams() const noexcept { return pool_.upstreams(); }
  /// For the results of probes, and for responses that arrive after their exchange has ended.
  UpstreamHealth& health(std::size_t upstream) noexcept { return pool_.health(upstream); }
  /// Returns the wire name of a zone that is forwarded to the upstream, preferably the root.
  std::string_view zone_of(std::size_t upstream) const noexcept { return pool_.zone_of(upstream); }
  bool can_forward() const noexcept { return !upstreams().empty(); }
  /// Whether there is one for this name.
  bool can_forward(const Query& query) const noexcept {
    return !pool_.group_for(query).members.empty();
  }

  /// Answers from the cache, into `out`, within what this client takes, with what OPT is to say to
  /// it. Nothing: ask(). With `refresh` set the caller should refresh() too.
  std::optional<ReplyCache::Hit> cached(TimePoint now, std::span<const std::byte> message,
                                        const Query& query, Transport transport,
                                        std::span<std::byte> out, const OptContent& opt = {});
  /// As ask(), for nobody but the cache.
  void refresh(TimePoint now, std::span<const std::byte> message, const Query& query,
               Actions& actions);

  /// `message` is a valid query, `query` what parse_query() made of it, `client` a handle that
  /// comes back in exactly one Deliver, perhaps at once.
  void ask(TimePoint now, std::span<const std::byte> message, const Query& query,
           Transport transport, std::uint64_t client, Actions& actions, const OptContent& opt = {});

  /// True if it answers the exchange; else the caller waits on: it may be forged.
  bool on_reply(TimePoint now, ExchangeId id, std::size_t upstream, Transport transport,
                std::uint16_t message_id, std::span<const std::byte> reply, Actions& actions);

  /// The send came to nothing: connection refused, cut, no socket.
  void on_error(TimePoint now, ExchangeId exchange, std::size_t upstream, Transport transport,
                Actions& actions);

  /// The connection to a TLS upstream, on which `exchanges` wait, could not be made, or was and
  /// ended. One failure of the upstream, whatever their number. What was under way on an open one
  /// is asked once more: elsewhere, else anew; it may have closed for idling as we asked.
  void on_connection_lost(TimePoint now, std::size_t upstream, bool was_open,
                          std::span<const ExchangeId> exchanges, Actions& actions);

  /// Sends what is due and ends what is overdue. To be called at next_deadline().
  void on_time(TimePoint now, Actions& actions);
  /// Ends every exchange with a stale response or SERVFAIL.
  void fail_all(TimePoint now, Actions& actions);
  /// Octets that a Send or a Deliver had, for the next one: a flood then allocates nothing.
  void recycle(std::vector<std::byte>&& octets);
  /// Perhaps too early, never too late.
  std::optional<TimePoint> next_deadline() const { return exchanges_.next_wake(); }

  const Stats& stats() const noexcept { return stats_; }
  std::size_t in_flight() const noexcept { return exchanges_.size(); }
  const ReplyCache& cache() const noexcept { return cache_; }

 private:
  using Waiter = Exchange::Waiter;

  std::vector<std::byte> room();
  void give_up_oldest(TimePoint now, Actions& actions);
  bool attempt(TimePoint now, Exchange& exchange, Actions& actions);
  void send_to(TimePoint now, Exchange& exchange, std::size_t place, Actions& actions);
  void send_copy(TimePoint now, Exchange& exchange, std::size_t place, bool bare, Actions& actions);
  bool goes_without_opt(TimePoint now, const Exchange& exchange, std::size_t place) const noexcept;
  void continue_in_order(TimePoint now, Exchange& exchange, Actions& actions);
  void on_truncated(TimePoint now, Exchange& exchange, std::size_t place, Actions& actions);
  void send_over_tcp(TimePoint now, Exchange& exchange, std::size_t place, Actions& actions);
  void on_error_response(TimePoint now, Exchange& exchange, std::size_t place,
                         std::span<const std::byte> reply, const ReplyShape& shape,
                         Actions& actions);
  void on_tcp_failure(TimePoint now, Exchange& exchange, std::size_t place, Actions& actions);
  void ask_anew(TimePoint now, Exchange& exchange, std::size_t upstream, Actions& actions);
  void next_or_fail(TimePoint now, Exchange& exchange, std::size_t place, Actions& actions);
  void start(TimePoint now, std::span<const std::byte> message, const Query& query,
             std::optional<Waiter> waiter, Actions& actions);
  void finish(TimePoint now, Exchange& exchange, std::span<const std::byte> reply,
              Actions& actions);
  void serve_stale(TimePoint now, Exchange& exchange, Actions& actions);
  void reply_to_waiters(Exchange& exchange, std::span<const std::byte> reply,
                        const ReplyShape& shape, Actions& actions);
  void finish_cut(TimePoint now, Exchange& exchange, Actions& actions);
  Deliver reply_to(const Waiter& waiter, std::span<const std::byte> question,
                   std::span<const std::byte> reply, const ReplyShape& shape);
  void fail(TimePoint now, Exchange& exchange, std::uint16_t extended_error, Actions& actions);
  void note_reply(TimePoint now, Exchange& exchange, std::size_t place, const ReplyShape& shape);
  void note_silent(TimePoint now, const Exchange& exchange, Actions& actions);
  void note_failure(TimePoint now, std::size_t upstream, Actions& actions);

  ForwarderOptions options_;
  UpstreamPool pool_;
  ExchangeTable exchanges_;
  std::vector<std::vector<std::byte>> idle_octets_;
  ReplyCache cache_;
  Stats stats_;
};

}  // namespace muster::dns
