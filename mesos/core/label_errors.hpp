#pragma once

#include <cstddef>
#include <deque>
#include <map>
#include <string>

#include "base/id.hpp"
#include "base/problems.hpp"

namespace muster::mesos {

/// Remembers why VIP labels were rejected, so that `muster wait` can report a deployment whose VIP
/// does not exist. Task records contain only the valid labels.
class LabelErrors {
 public:
  static constexpr std::size_t kMaxTasks = 10'000;  // the oldest entry is dropped first

  /// Keeps the problems of kind "vip_label".
  void add(const Problems&);
  /// Returns the task's first error, or an empty string.
  std::string find(const TaskId&) const;

 private:
  std::map<std::string, std::string> errors_;  // by `task "ID"`, the start of Problem::where
  std::deque<std::string> order_;
};

}  // namespace muster::mesos
