#pragma once

#include <functional>
#include <vector>

#include "daemon/policy/local_policy.hpp"

namespace muster::daemon {

class ClusterQueries;
class ClusterState;
class Router;

/// This node's responses to the cluster-wide queries.
struct PolicySource {
  std::function<api::Policy()> part;
  std::function<std::vector<api::PolicyVerdict>(const VerdictRequest&)> verdicts;
};

/// Adds /v1/policy and /v1/policy/verdicts, and the queries behind them. Keeps references to
/// `queries` and `cluster`.
void add_policy_routes(Router& router, ClusterQueries& queries, const ClusterState& cluster,
                       const PolicySource& source);

}  // namespace muster::daemon
