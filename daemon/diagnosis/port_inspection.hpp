#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/endpoint.hpp"

// Finds out on a task's own host why its port does not work.
namespace muster::daemon {

struct PortState {
  std::vector<IpAddress> tcp_listeners = {};  // the bound addresses
  std::vector<IpAddress> udp_sockets = {};
  std::uint32_t unaccepted = 0;  // connections in an accept queue that does not shrink
  /// The chains of other programs that certainly drop or translate the client's packets.
  std::string dropping_chain = {};
  std::string translating_chain = {};
};

/// Reads the host's sockets and firewall, which can take a second. Returns nothing if the sockets
/// cannot be listed.
std::optional<PortState> read_port_state(const Endpoint& port, Protocol protocol,
                                         const IpAddress& client);

/// Both texts are empty if the state does not explain a failure.
struct PortFault {
  std::string cause;
  std::string next_step;
};
PortFault explain_port(const Endpoint& port, Protocol protocol, const PortState& state);

}  // namespace muster::daemon
