#include "daemon/diagnosis/port_inspection.hpp"

#include <algorithm>
#include <netinet/in.h>  // must precede the kernel's headers
#include <thread>

#include <linux/netfilter.h>

#include "base/io/firewall/obstacle.hpp"
#include "base/io/socket_diag.hpp"
#include "base/text.hpp"
#include "base/time.hpp"

namespace muster::daemon {
namespace {

void add_firewall_state(const Endpoint& port, Protocol protocol, const IpAddress& client,
                        PortState& state) {
  const auto arrival = firewall::find_egress(client);
  if (!arrival || arrival->link == "lo" || client.family() != port.address.family()) return;
  auto ruleset = firewall::Ruleset::read();
  if (!ruleset) return;
  const firewall::Packet packet{.source = client,
                                .destination = port.address,
                                .in = arrival->link,
                                .protocol = protocol,
                                .port = port.port.number(),
                                .has_local_destination = true};
  auto chains = ruleset->blocking_chains(packet, NF_INET_PRE_ROUTING);
  if (chains.empty()) chains = ruleset->blocking_chains(packet, NF_INET_LOCAL_IN);
  for (const firewall::ChainName& chain : chains) {
    (chain.is_nat ? state.translating_chain : state.dropping_chain) = chain.to_string();
  }
}

/// Returns the number of connections in the accept queues, or nothing if it cannot list sockets.
std::optional<std::uint32_t> read_listeners(Port port, std::vector<IpAddress>& addresses) {
  std::uint32_t queued = 0;
  addresses.clear();
  const auto done = diag::each_socket(IPPROTO_TCP, diag::kListening, 0, [&](const auto& socket) {
    if (socket.local.port != port) return;
    addresses.push_back(socket.local.address);
    queued += socket.header.idiag_rqueue;
  });
  return done ? std::optional{queued} : std::nullopt;
}

}  // namespace

std::optional<PortState> read_port_state(const Endpoint& port, Protocol protocol,
                                         const IpAddress& client) {
  constexpr Duration kAcceptTime{300};  // a working server accepts a connection much sooner
  PortState state;
  const auto queued = read_listeners(port.port, state.tcp_listeners);
  if (!queued) return std::nullopt;
  if (*queued > 0) {
    std::this_thread::sleep_for(kAcceptTime);
    const std::uint32_t later = read_listeners(port.port, state.tcp_listeners).value_or(0);
    if (later >= *queued) state.unaccepted = later;
  }
  // This needs the kernel module udp_diag. For TCP, the explanation is only less specific.
  const auto udp = diag::each_socket(IPPROTO_UDP, diag::kClosed, 0, [&](const auto& socket) {
    if (socket.local.port == port.port) state.udp_sockets.push_back(socket.local.address);
  });
  if (!udp && protocol == Protocol::udp) return std::nullopt;
  add_firewall_state(port, protocol, client, state);
  return state;
}

PortFault explain_port(const Endpoint& port, Protocol protocol, const PortState& state) {
  const bool is_tcp = protocol == Protocol::tcp;
  const std::vector<IpAddress>& sockets = is_tcp ? state.tcp_listeners : state.udp_sockets;
  const std::string host = port.address.to_string();
  const std::string number = std::to_string(port.port.number());
  const bool listens = std::ranges::any_of(sockets, [&port](const IpAddress& bound) {
    return bound == port.address ||
           (bound.is_unspecified() && (bound.is_v6() || port.address.is_v4()));
  });
  if (is_tcp && state.unaccepted > 0) {
    return {"the process on " + host + " is frozen or overloaded: its accept queue has " +
                plural(state.unaccepted, "connection") + " and does not shrink",
            "Restart the task, and give the app a health check that sends a request"};
  }
  if (!state.dropping_chain.empty()) {
    return {"firewall chain " + state.dropping_chain + " on " + host + " blocks port " + number,
            "Allow the ports of Mesos tasks in that chain, for all nodes"};
  }
  if (!state.translating_chain.empty()) {
    return {"NAT chain " + state.translating_chain + " on " + host + " forwards port " + number +
                (listens ? " away from the process that listens on it" : ""),
            "Find the rule with `nft list ruleset` on that host. If its target is a "
            "container that has ended, delete the rule"};
  }
  if (listens) return {};
  if (!sockets.empty()) {
    return {"on " + host + ", the app listens only on " +
                to_string(Endpoint{sockets.front(), port.port}),
            std::string{"Make the app listen on all addresses: "} +
                (port.address.is_v4() ? "0.0.0.0" : "::")};
  }
  if (!state.udp_sockets.empty() || !state.tcp_listeners.empty()) {
    return {"on " + host + ", the app uses port " + number +
                (is_tcp ? " for UDP, not for TCP" : " for TCP, not for UDP"),
            std::string{R"(Declare the port with "protocol": )"} +
                (is_tcp ? R"("udp")" : R"("tcp")") + ", and redeploy the app"};
  }
  return {"no process on " + host + " listens on port " + number,
          "Make the app listen on the port that Mesos assigns, such as $PORT0"};
}

}  // namespace muster::daemon
