#pragma once

#include <chrono>
#include <cstdint>

#include "base/time.hpp"

namespace muster::dns {

/// One forwarder's measurements of an upstream: round-trip time, failures and EDNS support.
class UpstreamHealth {
 public:
  /// The upstream's handling of queries with an OPT record.
  enum class Edns : std::uint8_t {
    unknown,
    good,      // it answers them
    doubtful,  // it answered a query only after a retry without OPT
    none,      // it rejects OPT explicitly (RFC 6891 §7)
  };
  /// `doubtful` and `none` expire after this long, because servers get upgraded.
  static constexpr std::chrono::minutes kKeepEdns{5};
  static constexpr std::chrono::seconds kSuspectAgain{10};

  /// The smoothed round-trip time. The initial value is low, so that the first hedge is sent soon.
  Duration smoothed_rtt() const noexcept { return rtt_; }
  /// The round-trip time for ranking. It decays while the upstream is unused, so that it is tried
  /// again.
  Duration expected(TimePoint now) const noexcept;
  /// Returns true if other upstreams should be tried first.
  bool is_down(TimePoint now) const noexcept { return now < down_until_; }
  Edns edns(TimePoint now) const noexcept;

  void record_rtt(TimePoint now, TimePoint sent) noexcept;
  void record_reply() noexcept;
  void record_failure(TimePoint now) noexcept;
  /// Call this when the upstream did not reply. Returns true if it should be checked, at most once
  /// per kSuspectAgain, so that a flood of failures causes only one check.
  bool should_check(TimePoint now) noexcept;
  /// Records a successful reply to a query with OPT.
  void record_edns_success() noexcept { edns_ = Edns::good; }
  /// Records that a query succeeded only without OPT. `refused`: the upstream rejected OPT
  /// explicitly.
  void record_edns_failure(TimePoint now, bool refused) noexcept;

 private:
  Duration rtt_{50};
  TimePoint measured_{};  // the time of the last sample; zero if there is none
  unsigned failures_ = 0;
  TimePoint down_until_{};
  TimePoint suspect_again_{};
  Edns edns_ = Edns::unknown;
  TimePoint edns_until_{};
};

}  // namespace muster::dns
