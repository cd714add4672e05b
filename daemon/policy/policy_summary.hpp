#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "api/policy.hpp"

namespace muster::daemon {

struct HealthReport;

/// `rules_failed` is true if the kernel does not have the current rules.
void check_policy(std::vector<std::string> problems, bool rules_failed, HealthReport& report);

/// Removes the rows of other apps. `app` is a task name or a Marathon app ID.
void keep_policy_of_app(api::Policy& policy, std::string_view app);

/// Sums the parts of all nodes.
api::Policy merge_policy_parts(const std::vector<api::Policy>& parts);

/// Sets the suggestion: a MUSTER_ALLOW with the app's current entries and its audited and local
/// callers, but no denied ones and no probes. Adds a problem for each caller that no entry can
/// describe.
void suggest_allow_label(api::Policy& policy);

}  // namespace muster::daemon
