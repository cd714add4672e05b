#pragma once

#include <string>

#include "daemon/config.hpp"
#include "daemon/policy/label_counter.hpp"
#include "lb/core/policy_scope.hpp"
#include "network/core/node_file.hpp"

/// Passes the [policy] section on to muster-cni, the load balancer and other nodes.
namespace muster::daemon {

/// Sets all policy fields of `node`. `previous` is the node file that it replaces.
void set_policy_settings(const Config& config, const PolicyLabelUse& use,
                         const network::NodeFile& previous, network::NodeFile& node);

lb::PolicyScope policy_scope(const network::NodeFile& node);

/// Returns a short digest of all settings except the mode. It ignores the order of list entries.
std::string policy_settings_digest(const Config::Policy& policy);

}  // namespace muster::daemon
