#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <utility>

#include "base/endpoint.hpp"
#include "base/time.hpp"

namespace muster::lb {

/// Numbers of connections, by the client's address and the VIP.
using ConnectionsByClient = std::map<std::pair<IpAddress, Vip>, std::uint64_t>;

/// Groups unanswered SYNs into connections.
///
/// SYN failover expires an unanswered conntrack entry after a second, so each retransmission looks
/// like a new connection to the kernel's counters and to conntrack.
class ConnectAttempts {
 public:
  /// Beyond this limit, each SYN of a further connection counts as a failed connection.
  static constexpr std::size_t kMaxAttempts = 10'000;
  /// Further pairs of a client and a VIP are not counted.
  static constexpr std::size_t kMaxFailedPairs = 1'024;

  struct Syn {
    Endpoint client;
    Vip vip;
    /// A retransmission has replaced this SYN's entry. False if the backend has refused the SYN, or
    /// if the entry has expired before any retransmission.
    bool is_retransmitted = false;
  };

  /// Returns true if `syn` is a retransmission that no earlier report has announced.
  bool record(const Syn& syn, TimePoint now);
  /// Returns the connections that have failed since the previous call. A connection whose first
  /// retransmission is answered has not failed.
  ConnectionsByClient take_failed() { return std::exchange(failed_, {}); }

 private:
  struct Attempt {
    TimePoint expires;
    bool has_entry = false;  // conntrack has yet to report the latest retransmission
    bool has_failed = false;
  };
  bool make_room(TimePoint now);
  void count_failure(const Syn& syn);

  std::map<std::pair<Endpoint, Vip>, Attempt> attempts_;
  TimePoint next_sweep_{};
  ConnectionsByClient failed_;
};

}  // namespace muster::lb
