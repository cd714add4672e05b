#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <tuple>
#include <vector>

#include "api/policy.hpp"
#include "base/time.hpp"
#include "daemon/queries/calls.hpp"

namespace muster::daemon {

using DenialKey =
    std::tuple<std::string, std::string, std::string, std::uint64_t, std::string, bool>;
/// Identifies the caller, the destination and the verdict.
DenialKey denial_key(const api::PolicyDenial& denial);

/// The denials on this node by app. Unlike the kernel's set, it outlasts the containers.
class DenialLog {
 public:
  /// When the log is full, the row that has been idle the longest is dropped.
  static constexpr std::size_t kMaxRows = 1000;
  static constexpr Duration kRetention{24 * 3'600'000};

  void add(const api::PolicyDenial& denial, std::uint64_t packets, TimePoint now);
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
  std::map<DenialKey, Row> rows_;
};

}  // namespace muster::daemon
