#include "daemon/gossip/agent_address.hpp"

#include <cstdint>

#include "config/config.hpp"

namespace muster::daemon {

AgentPlace place_agent(const std::optional<Endpoint>& configured, const IpAddress& gossip,
                       const std::optional<IpAddress>& v4, const std::optional<IpAddress>& v6) {
  AgentPlace place{configured, {}};
  const bool reachable = gossip.is_unicast();
  if (!place.own && (v4 || v6 || reachable)) {
    place.own = Endpoint{v4 ? *v4 : v6 ? *v6 : gossip, *Port::from(config::kAgentPort)};
  }
  // Others would ask themselves on loopback, and always be answered.
  if (place.own && place.own->address.is_loopback() && reachable) place.own->address = gossip;
  place.to_others = place.own;
  // They ask there whether this machine answers: a node that knows one family alone has to be able
  // to.
  if (place.to_others && reachable && place.to_others->address.family() != gossip.family()) {
    const auto& same = gossip.is_v4() ? v4 : v6;
    place.to_others->address = same ? *same : gossip;
  }
  return place;
}

}  // namespace muster::daemon
