#include "daemon/gossip/agent_address.hpp"

#include "daemon/config.hpp"

namespace muster::daemon {

AgentAddress locate_agent(const std::optional<Endpoint>& configured, const IpAddress& gossip,
                          const std::optional<IpAddress>& v4, const std::optional<IpAddress>& v6) {
  AgentAddress agent{configured, {}};
  const bool reachable = gossip.is_unicast();
  if (!agent.local && (v4 || v6 || reachable)) {
    agent.local = Endpoint{v4 ? *v4 : v6 ? *v6 : gossip, *Port::from(config::kAgentPort)};
  }
  // Other nodes would probe themselves on loopback, and always succeed.
  if (agent.local && agent.local->address.is_loopback() && reachable) agent.local->address = gossip;
  agent.advertised = agent.local;
  // Other nodes probe this endpoint to see whether the host is up, and may support only the address
  // family of gossip.
  if (agent.advertised && reachable && agent.advertised->address.family() != gossip.family()) {
    const auto& same = gossip.is_v4() ? v4 : v6;
    agent.advertised->address = same ? *same : gossip;
  }
  return agent;
}

}  // namespace muster::daemon
