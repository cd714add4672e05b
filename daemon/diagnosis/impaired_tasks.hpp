#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "api/diagnosis.hpp"
#include "base/cluster_delta.hpp"
#include "daemon/diagnosis/reasons.hpp"

namespace muster::daemon {

/// Counts the tasks that are out of service or have invalid labels, by app and reason. Its cost is
/// proportional to the changes.
class ImpairedTasks {
 public:
  /// Returns the reason of a task's first label error, or Reason::ok.
  using LabelCheck = std::function<Reason(const Task&)>;

  void apply(const ClusterDelta& delta, const LabelCheck& check_labels);

  std::size_t size() const noexcept { return counts_.size(); }
  /// Returns at most `limit` entries, in the order of their reasons.
  std::vector<api::Impairment> list(std::size_t limit) const;

 private:
  using Counts = std::map<std::pair<Reason, std::string>, std::uint64_t>;
  Counts counts_;
  std::map<TaskKey, Counts::iterator> tasks_;
};

}  // namespace muster::daemon
