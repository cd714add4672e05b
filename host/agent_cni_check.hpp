#pragma once

#include <optional>
#include <string>
#include <vector>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/thread_pool.hpp>

#include "base/container_network.hpp"
#include "base/result.hpp"
#include "mesos/io/agent_poller.hpp"
#include "network/io/overlay/path_checks.hpp"

namespace muster::host {

/// The reasons why the local Mesos agent cannot attach containers to the configured networks.
using AgentCniProblems = std::vector<network::PathProblem>;

/// No Mesos agent has reported its flags.
struct NoAgentFlags {
  std::string error = {};  // of a server that accepts connections; empty if there is none
};

using AgentCniResult = Result<AgentCniProblems, NoAgentFlags>;

/// Queries the local Mesos agent's `/flags`, and checks its two CNI options and the directories
/// that they specify. Fails without `agent`, or if no agent responds with its flags, as
/// on a master. Without `networks`, checks what Clusterd needs for any Docker task.
boost::asio::awaitable<AgentCniResult> check_agent_cni(
    std::optional<mesos::AgentPollerOptions> agent, std::vector<ContainerNetwork> networks,
    boost::asio::thread_pool& workers);

}  // namespace muster::host
