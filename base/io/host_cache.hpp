#pragma once

#include <chrono>
#include <cstddef>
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

/// An address of a name. It has a port if it comes from an SRV record.
struct HostAddress {
  IpAddress address;
  std::optional<Port> port = {};
  friend auto operator<=>(const HostAddress&, const HostAddress&) = default;
};
using HostAddresses = std::vector<HostAddress>;

struct LookupResult {
  HostAddresses addresses = {};  // empty if the lookup failed, or the name has no records
  std::chrono::seconds ttl{0};
  std::string error = {};       // set if `addresses` is empty
  bool has_no_records = false;  // set by a negative response, but not by a failed lookup
  std::size_t omitted = 0;      // the records above a limit
};

/// Keeps the addresses of a set of names current by resolving each name again when its TTL expires.
/// After a lookup without a result, a name keeps its last addresses. Single executor.
class HostCache {
 public:
  /// Applies after a failure, and to results without a TTL, such as those from /etc/hosts.
  static constexpr std::chrono::seconds kRetry{5};
  /// Bounds the effect of a TTL that was set too high by mistake.
  static constexpr std::chrono::seconds kMaxTtl{3600};

  struct Entry {
    HostAddresses addresses;      // sorted
    std::string error;            // of the last lookup; empty if it succeeded
    bool has_no_records = false;  // according to the last lookup that did not fail
    std::size_t omitted = 0;
    bool attempted = false;       // true once a lookup has finished
    std::chrono::seconds ttl{0};  // of the last successful lookup
    TimePoint due;                // of the next lookup
  };

  /// Resolves one name. `previous` has the name's current addresses.
  using Lookup = std::function<boost::asio::awaitable<LookupResult>(
      std::string name, HostAddresses previous, Duration timeout)>;

  /// `on_change` is called after a name's first lookup, and when its result changes.
  HostCache(const boost::asio::any_io_executor& executor, std::function<void()> on_change,
            Lookup lookup);
  /// Resolves host names with a Resolver.
  HostCache(const boost::asio::any_io_executor& executor, std::function<void()> on_change,
            Resolver::Options options = {});

  /// Replaces the set of names, and resolves all of them immediately. Known names keep their
  /// addresses until then.
  void set_hosts(const std::set<std::string>& hosts);
  /// Adds an address from the saved state to a name that has not been resolved yet.
  void seed(const std::string& host, const HostAddress& address, bool has_no_records);
  /// `host` must be one of the names given to set_hosts().
  const Entry& at(const std::string& host) const { return entries_.at(host); }

  /// Performs one lookup at a time until it is cancelled. Spawn several for concurrent lookups.
  boost::asio::awaitable<void> run_worker();
  /// Resolves one name immediately, for an owner that has its own schedule instead of workers.
  boost::asio::awaitable<void> refresh(std::string host, Duration timeout);
  /// Discards the results of the lookups in progress. The owner must also cancel its workers.
  void stop() { is_stopped_ = true; }
  bool is_stopped() const noexcept { return is_stopped_; }

 private:
  void store(const std::string& host, LookupResult result);
  void set_timer();

  Lookup lookup_;
  std::function<void()> on_change_;
  bool is_stopped_ = false;
  std::map<std::string, Entry> entries_;
  std::set<std::pair<TimePoint, std::string>> queue_;  // by Entry::due; without running lookups
  boost::asio::steady_timer timer_;                    // all idle workers wait for it
};

}  // namespace muster
