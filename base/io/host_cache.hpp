#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/steady_timer.hpp>

#include "base/io/resolver.hpp"

namespace muster {

/// Keeps the addresses of a set of host names current by resolving each name again when its TTL
/// expires. After a failed lookup, a name keeps its last addresses. Single executor.
class HostCache {
 public:
  /// Applies after a failure, and to results without a TTL, such as those from /etc/hosts.
  static constexpr std::chrono::seconds kRetry{5};
  /// Bounds the effect of a TTL that was set too high by mistake.
  static constexpr std::chrono::seconds kMaxTtl{3600};

  struct Entry {
    std::vector<IpAddress> addresses;  // sorted
    std::string error;                 // of the last lookup; empty if it succeeded
    bool attempted = false;            // true once a lookup has finished
    TimePoint due;                     // of the next lookup
  };

  /// `on_change` is called after a name's first lookup, and when its addresses or error change.
  HostCache(const boost::asio::any_io_executor& executor, std::function<void()> on_change,
            Resolver::Options options = {});

  /// Replaces the set of names, and resolves all of them immediately. Known names keep their
  /// addresses until then.
  void set_hosts(const std::set<std::string>& hosts);
  /// Adds an address from the saved state to a name that has not been resolved yet.
  void seed(const std::string& host, const IpAddress& address);
  /// `host` must be one of the names given to set_hosts().
  const Entry& at(const std::string& host) const { return entries_.at(host); }

  /// Performs one lookup at a time until it is cancelled. Spawn several for concurrent lookups.
  boost::asio::awaitable<void> run_worker();
  /// Resolves one name immediately, for an owner that has its own schedule instead of workers.
  boost::asio::awaitable<void> refresh(std::string host, Duration timeout);
  /// Aborts the lookups in progress. The owner must also cancel its workers.
  void stop() { resolver_.reset(); }
  bool is_stopped() const noexcept { return !resolver_; }

 private:
  void store(const std::string& host, Result<Resolver::Answer> answer);
  void set_timer();

  std::optional<Resolver> resolver_;
  std::function<void()> on_change_;
  std::map<std::string, Entry> entries_;
  std::set<std::pair<TimePoint, std::string>> queue_;  // by Entry::due; without running lookups
  boost::asio::steady_timer timer_;                    // all idle workers wait for it
};

}  // namespace muster
