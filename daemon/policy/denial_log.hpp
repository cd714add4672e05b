#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "api/policy.hpp"
#include "base/time.hpp"
#include "daemon/queries/calls.hpp"

namespace muster::daemon {

using DenialKey = std::tuple<std::string, std::string, std::string, std::uint64_t, std::string,
                             bool, std::string>;
/// Identifies the caller, the destination and the verdict.
DenialKey denial_key(const api::PolicyDenial& denial);

/// The denials on this node by app. Unlike the kernel's set, it outlasts the containers.
class DenialLog {
 public:
  /// When the log is full, the row that has been idle the longest is dropped.
  static constexpr std::size_t kMaxRows = 1000;
  /// Of one caller and target, so that a port scan displaces no other caller.
  static constexpr std::size_t kMaxRowsPerCaller = 100;
  static constexpr Duration kRetention{24 * 3'600'000};

  void add(const api::PolicyDenial& denial, std::uint64_t packets, TimePoint now);
  /// Notes that a denial could not be recorded.
  void add_loss(TimePoint now) { last_loss_ = now; }
  /// Returns true if a denial within the retention time is missing.
  bool is_truncated(TimePoint now) const { return last_loss_ && now - *last_loss_ <= kRetention; }
  /// Returns the rows, most recent first.
  std::vector<api::PolicyDenial> rows(TimePoint now) const;
  /// Returns the denials of the last minute, for the service map.
  std::vector<NodeCall> recent_calls(TimePoint now) const;

 private:
  struct Row {
    api::PolicyDenial denial;
    TimePoint last;
    double recent_packets = 0;  // decays exponentially; as of `last`
  };
  bool make_room(const api::PolicyDenial& denial, TimePoint now);

  std::map<DenialKey, Row> rows_;
  std::optional<TimePoint> last_loss_;
};

}  // namespace muster::daemon
