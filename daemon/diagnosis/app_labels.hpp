#pragma once

#include <string>
#include <vector>

#include "api/app.hpp"
#include "daemon/apps/findings.hpp"
#include "dns/core/mesos_records.hpp"

// An app's labels and DNS names for display.
namespace muster::daemon {

/// Returns the valid labels that configure muster. Omits the values that may contain secrets.
std::vector<api::AppLabel> describe_labels(const TaskList& tasks);
/// Returns the names of the app's VIPs, then those of its tasks.
std::vector<api::AppDnsName> describe_names(const TaskList& tasks, const dns::Naming& naming,
                                            const std::string& domain);

}  // namespace muster::daemon
