#include "lb/core/connect_attempts.hpp"

namespace muster::lb {
namespace {

/// conntrack's garbage collector may need a minute to report an expired entry.
constexpr Duration kReportTimeout{120'000};
/// Covers the backoff of a client's first 30 s. Later, the port may belong to a new connection.
constexpr Duration kBackoffTimeout{17'000};
constexpr Duration kAttemptSweepInterval{1'000};

}  // namespace

bool ConnectAttempts::record(const Syn& syn, TimePoint now) {
  const bool has_room = make_room(now);
  const std::pair key{syn.client, syn.vip};
  const auto known = attempts_.extract(key);
  const bool is_known = known && known.mapped().expires > now;
  const Attempt previous = is_known ? known.mapped() : Attempt{};
  const bool is_first_retry = !is_known && syn.is_retransmitted;
  if (!previous.has_failed && !is_first_retry) count_failure(syn);
  if (is_known || (syn.is_retransmitted && has_room)) {
    attempts_.emplace(
        key, Attempt{.expires = now + (syn.is_retransmitted ? kReportTimeout : kBackoffTimeout),
                     .has_entry = syn.is_retransmitted,
                     .has_failed = !is_first_retry});
  }
  return is_known && !previous.has_entry;
}

bool ConnectAttempts::make_room(TimePoint now) {
  if (now >= next_sweep_) {
    next_sweep_ = now + kAttemptSweepInterval;
    std::erase_if(attempts_, [now](const auto& entry) { return entry.second.expires <= now; });
  }
  return attempts_.size() < kMaxAttempts;
}

void ConnectAttempts::count_failure(const Syn& syn) {
  const std::pair key{syn.client.address, syn.vip};
  if (failed_.size() < kMaxFailedPairs || failed_.contains(key)) ++failed_[key];
}

}  // namespace muster::lb
