#include "base/io/host_cache.hpp"

#include <algorithm>
#include <cstdint>
#include <memory>
#include <ratio>

#include <boost/asio/this_coro.hpp>

#include "base/io/token.hpp"

namespace muster {
namespace {

constexpr Duration kLookupTimeout{5'000};  // allows one retransmission
/// Lookups are due at multiples of this, which batches them, and lets the entry in a caching
/// resolver expire first.
using LookupTick = std::chrono::duration<std::int64_t, std::ratio<1, 4>>;

boost::asio::awaitable<LookupResult> look_up_host(std::shared_ptr<Resolver> resolver,
                                                  std::string host, Duration timeout) {
  const auto answer = co_await resolver->resolve_with_ttl(std::move(host), timeout);
  if (!answer) co_return LookupResult{.error = answer.error().message()};
  LookupResult result{.ttl = answer->ttl};
  for (const IpAddress& address : answer->addresses) result.addresses.push_back({address});
  co_return result;
}

/// Returns the time until the next lookup. `entry` does not have the result yet.
std::chrono::seconds lookup_delay(const HostCache::Entry& entry, const LookupResult& result) {
  constexpr std::chrono::seconds kSecond{1};
  if (result.ttl >= kSecond) return std::min(result.ttl, HostCache::kMaxTtl);
  if (entry.ttl < kSecond) return HostCache::kRetry;
  // Many caches report a TTL of 0 during the last second of a record.
  return result.addresses.empty() ? std::min(entry.ttl, HostCache::kRetry) : kSecond;
}

}  // namespace

HostCache::HostCache(const boost::asio::any_io_executor& executor, std::function<void()> on_change,
                     Lookup lookup)
    : lookup_{std::move(lookup)},
      on_change_{std::move(on_change)},
      timer_{executor, TimePoint::max()} {}

HostCache::HostCache(const boost::asio::any_io_executor& executor, std::function<void()> on_change,
                     Resolver::Options options)
    : HostCache{executor, std::move(on_change),
                Lookup{[resolver = std::make_shared<Resolver>(executor, std::move(options))](
                           std::string host, const HostAddresses&, Duration timeout) {
                  return look_up_host(resolver, std::move(host), timeout);
                }}} {}

void HostCache::set_hosts(const std::set<std::string>& hosts) {
  std::erase_if(entries_, [&hosts](const auto& entry) { return !hosts.contains(entry.first); });
  queue_.clear();
  const TimePoint now = Clock::now();
  for (const std::string& host : hosts) {
    Entry& entry = entries_[host];
    entry.due = entry.attempted ? now : TimePoint{};  // New names go first.
    queue_.emplace(entry.due, host);
  }
  set_timer();
}

void HostCache::seed(const std::string& host, const HostAddress& address, bool has_no_records) {
  const auto found = entries_.find(host);
  if (found == entries_.end() || found->second.attempted) return;
  found->second.has_no_records = has_no_records;
  HostAddresses& addresses = found->second.addresses;
  const auto place = std::ranges::lower_bound(addresses, address);
  if (place == addresses.end() || *place != address) addresses.insert(place, address);
}

boost::asio::awaitable<void> HostCache::run_worker() {
  for (;;) {
    if (queue_.empty() || queue_.begin()->first > Clock::now()) {
      set_timer();
      (void)co_await timer_.async_wait(kToken);
      const auto state = co_await boost::asio::this_coro::cancellation_state;
      if (state.cancelled() != boost::asio::cancellation_type::none) co_return;
      continue;
    }
    const std::string host = queue_.begin()->second;
    queue_.erase(queue_.begin());
    co_await refresh(host, kLookupTimeout);
  }
}

boost::asio::awaitable<void> HostCache::refresh(std::string host, Duration timeout) {
  if (is_stopped_) co_return;
  LookupResult result = co_await lookup_(host, at(host).addresses, timeout);
  if (!is_stopped_) store(host, std::move(result));
}

void HostCache::store(const std::string& host, LookupResult result) {
  const auto found = entries_.find(host);
  if (found == entries_.end()) return;  // A reload removed the name during the lookup.
  Entry& entry = found->second;
  queue_.erase({entry.due, host});
  entry.due = std::chrono::ceil<LookupTick>(Clock::now() + lookup_delay(entry, result));
  queue_.emplace(entry.due, host);
  bool changed = !std::exchange(entry.attempted, true) || result.error != entry.error;
  entry.error = std::move(result.error);
  if (result.has_no_records) entry.has_no_records = true;
  if (!result.addresses.empty()) {
    std::ranges::sort(result.addresses);
    changed = changed || result.addresses != entry.addresses || result.omitted != entry.omitted;
    entry.addresses = std::move(result.addresses);
    entry.has_no_records = false;
    entry.omitted = result.omitted;
    entry.ttl = result.ttl;
  }
  if (changed) on_change_();
}

/// Setting the timer wakes all idle workers, so it is set only if the deadline has changed.
void HostCache::set_timer() {
  const TimePoint due = queue_.empty() ? TimePoint::max() : queue_.begin()->first;
  if (timer_.expiry() != due) timer_.expires_at(due);
}

}  // namespace muster
