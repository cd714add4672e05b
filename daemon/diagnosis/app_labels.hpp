#pragma once

#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "api/app.hpp"
#include "daemon/diagnosis/vip_status.hpp"
#include "dns/core/mesos_records.hpp"

// An app's labels and DNS names for display.
namespace muster::daemon {

/// Returns the valid labels that configure muster. Omits the values that may contain secrets.
std::vector<api::AppLabel> describe_labels(const TaskList& tasks);
/// Returns the names of the app's VIPs, then those of its tasks.
std::vector<api::AppDnsName> describe_names(const TaskList& tasks, const dns::Naming& naming,
                                            const std::string& domain);

/// Returns the groups of all HAPROXY_GROUP and HAPROXY_{n}_GROUP labels.
std::set<std::string> edge_groups_of(const TaskList& tasks);
bool has_virtual_host(const TaskList& tasks);
/// Returns true if a HAPROXY_{n}_VHOST label lists exactly this host.
bool lists_virtual_host(const Labels& labels, std::string_view host);

}  // namespace muster::daemon
