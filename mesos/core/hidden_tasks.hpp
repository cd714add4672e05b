#pragma once

#include <string_view>

#include "mesos/core/snapshot_builder.hpp"

namespace muster::mesos {

inline constexpr std::string_view kUnknownUsageError =
    "Mesos lists no tasks, and GET /state-summary has failed, so they may be hidden; check "
    "that muster's credentials can read that route, and have the view_frameworks, view_tasks "
    "and view_executors permissions";

/// Returns the error to report for a snapshot whose tasks are, or may be, hidden.
inline std::string_view hidden_tasks_error(const Snapshot& snapshot) {
  return snapshot.is_usage_unknown ? kUnknownUsageError : kBlind;
}

inline bool is_hidden_tasks_error(std::string_view error) {
  return error == kBlind || error == kUnknownUsageError;
}

}  // namespace muster::mesos
