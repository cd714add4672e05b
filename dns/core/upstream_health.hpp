#pragma once

#include <bitset>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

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
  /// The smoothed time from an attempt's first query to its response, or 0 before any response.
  /// Unlike smoothed_rtt(), which counts from the latest retransmission, it is never too low.
  /// It is an estimate while all responses have been too late to be measured.
  Duration response_time() const noexcept { return response_time_.value_or(response_estimate_); }
  /// The round-trip time for ranking. It decays while the upstream is unused, so that it is tried
  /// again.
  Duration expected(TimePoint now) const noexcept;
  /// Returns true if other upstreams should be tried first.
  bool is_down(TimePoint now) const noexcept { return now < down_until_; }
  Edns edns(TimePoint now) const noexcept;
  bool responded_since(TimePoint time) const noexcept { return last_response_ >= time; }
  /// Returns true if a query or probe has timed out recently, and no response has arrived since.
  bool is_silent(TimePoint now) const noexcept { return now < silent_until_; }
  /// Returns true if the upstream has recently responded after it was taken for silent.
  bool is_slow(TimePoint now) const noexcept { return now < slow_until_; }
  /// Returns true if the upstream forwards queries back to this process.
  bool is_looping() const noexcept { return looping_; }
  /// Returns true if several queries in a row have failed or timed out.
  bool fails_repeatedly() const noexcept;
  /// Returns true if queries for many different names in a row have received error responses.
  bool fails_many_names() const noexcept;
  /// The most recent error response since the last success, if any.
  std::optional<std::uint16_t> last_error_code() const noexcept { return last_error_code_; }
  /// A recent query, without OPT, that the upstream has answered with records. May be empty.
  const std::vector<std::byte>& resolved_query() const noexcept { return resolved_query_; }

  void record_rtt(TimePoint now, TimePoint sent) noexcept;
  void record_response_time(Duration time) noexcept;
  /// Records any response, including an error.
  void record_response(TimePoint now) noexcept;
  /// Records a response whose exchange may have ended. It shows that a silent upstream is only
  /// slow.
  void record_late_response(TimePoint now) noexcept;
  void record_slowness(TimePoint now) noexcept;
  /// Records a response that is not an error.
  void record_success() noexcept;
  void record_resolved_query(TimePoint now, std::span<const std::byte> query);
  /// Records an error response to a query for the wire name `name`.
  void record_error(std::uint16_t code, std::string_view name) noexcept;
  void record_silence(TimePoint now) noexcept;
  void set_looping(bool looping) noexcept { looping_ = looping; }
  /// Records a timeout or a network error.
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
  std::optional<Duration> response_time_;
  Duration response_estimate_{0};
  unsigned failures_ = 0;
  TimePoint down_until_{};
  TimePoint suspect_again_{};
  Edns edns_ = Edns::unknown;
  TimePoint edns_until_{};
  TimePoint last_response_ = TimePoint::min();
  TimePoint silent_until_{};
  TimePoint slow_until_{};
  bool looping_ = false;
  // Since the last success:
  unsigned unsuccessful_ = 0;
  std::bitset<64> failed_names_;  // by hash
  std::optional<std::uint16_t> last_error_code_;

  std::vector<std::byte> resolved_query_;
  TimePoint resolved_query_expiry_{};
};

}  // namespace muster::dns
