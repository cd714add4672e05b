#pragma once

#include <functional>
#include <set>
#include <span>

#include "base/task.hpp"
#include "cluster/core/table.hpp"

namespace muster::cluster {

/// Returns the agents in `table` that are in doubt, and have the address and port of an agent in
/// `current`. Their tasks have ended, because an agent gets a new ID only when it has lost them.
std::set<AgentId> replaced_agents(const Table& table, std::span<const Agent> current,
                                  const std::function<bool(const AgentId&)>& is_in_doubt);

}  // namespace muster::cluster
