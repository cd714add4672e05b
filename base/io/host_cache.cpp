#include "base/io/host_cache.hpp"

#include <algorithm>

#include <boost/asio/this_coro.hpp>

#include "base/io/token.hpp"

namespace muster {
namespace {

constexpr Duration kLookupTimeout{5'000};  // allows one retransmission

}  // namespace

HostCache::HostCache(const boost::asio::any_io_executor& executor, std::function<void()> on_change,
                     Resolver::Options options)
    : resolver_{std::in_place, executor, std::move(options)},
      on_change_{std::move(on_change)},
      timer_{executor, TimePoint::max()} {}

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

void HostCache::seed(const std::string& host, const IpAddress& address) {
  const auto found = entries_.find(host);
  if (found == entries_.end() || found->second.attempted) return;
  std::vector<IpAddress>& addresses = found->second.addresses;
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
  if (is_stopped()) co_return;
  auto answer = co_await resolver_->resolve_with_ttl(host, timeout);
  if (!is_stopped()) store(host, std::move(answer));
}

void HostCache::store(const std::string& host, Result<Resolver::Answer> answer) {
  const auto found = entries_.find(host);
  if (found == entries_.end()) return;  // A reload removed the name during the lookup.
  Entry& entry = found->second;
  std::string error = answer ? std::string{} : answer.error().message();
  bool changed = !entry.attempted || error != entry.error;
  entry.attempted = true;
  entry.error = std::move(error);
  std::chrono::seconds wait = kRetry;
  if (answer) {
    std::ranges::sort(answer->addresses);
    changed = changed || answer->addresses != entry.addresses;
    entry.addresses = std::move(answer->addresses);
    if (answer->ttl.count() > 0) wait = std::min(answer->ttl, kMaxTtl);
  }
  queue_.erase({entry.due, host});
  // Rounding up batches the lookups, and lets the entry in a caching resolver expire first.
  entry.due = std::chrono::ceil<std::chrono::seconds>(Clock::now() + wait);
  queue_.emplace(entry.due, host);
  if (changed) on_change_();
}

/// Setting the timer wakes all idle workers, so it is set only if the deadline has changed.
void HostCache::set_timer() {
  const TimePoint due = queue_.empty() ? TimePoint::max() : queue_.begin()->first;
  if (timer_.expiry() != due) timer_.expires_at(due);
}

}  // namespace muster
