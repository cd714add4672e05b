#pragma once

#include <map>
#include <optional>
#include <set>
#include <string_view>

#include "base/id.hpp"

namespace muster::mesos {

/// Who uses resources, according to GET /state-summary.
///
/// Mesos lists only the frameworks that the caller may view, but it does not filter the agents'
/// entries. The route is in another authentication realm than the subscription, so the two can
/// list different frameworks.
class UsageSummary {
 public:
  /// Returns nothing if the response is malformed.
  static std::optional<UsageSummary> parse(std::string_view json);

  /// Returns true if resources are in use that muster should see tasks for. `subscribed` are the
  /// frameworks that the subscription lists, and `served` those whose tasks this node serves.
  /// If the subscription lists no framework, every tenant counts.
  bool shows_usage(const std::set<FrameworkId>& subscribed,
                   const std::set<FrameworkId>& served) const;

 private:
  std::map<FrameworkId, bool> frameworks_;  // true if it uses resources
  bool has_busy_agent_ = false;
  std::set<FrameworkId> on_busy_agents_;  // includes frameworks whose tasks there have ended
};

}  // namespace muster::mesos
