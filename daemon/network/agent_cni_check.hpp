#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/thread_pool.hpp>

#include "config/config.hpp"
#include "network/io/path_checks.hpp"

namespace muster::daemon {

inline std::uint16_t agent_port(const Config& config) {
  return config.node.agent ? config.node.agent->port.number() : kAgentPort;
}

/// The reasons why the local Mesos agent cannot attach containers to the configured networks.
using AgentCniProblems = std::vector<network::PathProblem>;

/// Queries the local Mesos agent's `/flags`, and checks its two CNI options and the directories
/// that they specify. Returns nothing if no agent responds with its flags, as on a master.
boost::asio::awaitable<std::optional<AgentCniProblems>> check_agent_cni(
    const Config& config, boost::asio::thread_pool& workers);

}  // namespace muster::daemon
