#include "base/io/firewall/obstacle.hpp"

#include <netinet/in.h>  // must precede the kernel's headers

#include <linux/netfilter.h>

#include "base/io/rtnetlink.hpp"
#include "base/io/sysctl.hpp"

namespace muster::firewall {
namespace {

using Obstacle = std::optional<std::string>;

struct Hop {
  std::uint32_t hook;
  std::string in;
  std::string out;
};

/// Returns the options of firewall-cmd that accept a container's connection.
std::vector<std::string> firewalld_options(const Connection& connection, const Packet& packet) {
  const std::string& link = connection.client_link;
  if (link.empty() || packet.is_response) return {};
  if (link.starts_with("mu")) return {kTrustOverlayInterfaces};
  return {"--zone=trusted --add-interface=" + link};
}

std::string fix_for(const Connection& connection, const Packet& packet, const ChainName& chain,
                    std::uint32_t hook) {
  if (chain.is_owned) return *chain.fix_in_owner(firewalld_options(connection, packet));
  std::string fix = "exempt this traffic in that chain";
  if (hook != NF_INET_FORWARD || chain.chain == kDockerUserChain) return fix;
  return connection.has_forward_accept ? fix + ", or in a chain that it calls"
                                       : "set lb.forward_accept = true, or " + fix;
}

Obstacle find_chain(Ruleset& rules, const Connection& connection, Packet packet,
                    const std::vector<Hop>& hops) {
  for (const Hop& hop : hops) {
    packet.in = hop.in;
    packet.out = hop.out;
    const auto chains = rules.blocking_chains(packet, hop.hook);
    if (chains.empty()) continue;
    return "firewall chain " + chains.front().to_string() +
           (packet.is_response ? " blocks the responses; " : " blocks them; ") +
           fix_for(connection, packet, chains.front(), hop.hook);
  }
  return std::nullopt;
}

/// `first` is the interface of the route before DNAT, which the whole output hook sees.
std::vector<Hop> request_hops(const Connection& connection, const std::string& first,
                              const std::string& out) {
  const std::string& in = connection.client_link;
  if (in.empty()) {
    std::vector<Hop> hops{{NF_INET_LOCAL_OUT, "", first}, {NF_INET_POST_ROUTING, "", out}};
    if (out != "lo") return hops;
    hops.insert(hops.end(), {{NF_INET_PRE_ROUTING, "lo", ""}, {NF_INET_LOCAL_IN, "lo", ""}});
    return hops;
  }
  if (out == "lo") return {{NF_INET_PRE_ROUTING, in, ""}, {NF_INET_LOCAL_IN, in, ""}};
  return {
      {NF_INET_PRE_ROUTING, in, ""}, {NF_INET_FORWARD, in, out}, {NF_INET_POST_ROUTING, in, out}};
}

/// `arrival` is the response's destination before conntrack reverses a translation of the source.
Obstacle check_response(Ruleset& rules, const Connection& connection, const Packet& request,
                        const IpAddress& arrival) {
  Packet response = request;
  response.source = request.destination;
  response.source_port = *request.port;
  response.destination = arrival;
  response.port = request.source_port;
  response.is_response = true;
  const std::string client_link = request.in.empty() ? "lo" : request.in;
  if (request.out == "lo")
    return find_chain(rules, connection, response, {{NF_INET_LOCAL_OUT, "", client_link}});
  if (auto found =
          find_chain(rules, connection, response, {{NF_INET_PRE_ROUTING, request.out, ""}}))
    return found;
  response.destination = request.source;
  const std::uint32_t hook = request.in.empty() ? NF_INET_LOCAL_IN : NF_INET_FORWARD;
  return find_chain(rules, connection, response, {{hook, request.out, request.in}});
}

}  // namespace

std::optional<Egress> find_egress(const IpAddress& address,
                                  const std::optional<IpAddress>& source) {
  auto socket = netlink::Socket::open(NETLINK_ROUTE);
  if (!socket) return std::nullopt;
  auto route = rtnl::route_to(*socket, address);
  if (!route && source) route = rtnl::route_to(*socket, address, 0, source);
  if (!route) return std::nullopt;
  const auto link =
      rtnl::find_link(*socket, route->type == RTN_LOCAL ? rtnl::kLoopback : route->link);
  if (!link || !*link) return std::nullopt;
  return Egress{(*link)->name, (*link)->kind, route->source};
}

const std::optional<Egress>& ObstacleFinder::egress(const IpAddress& address,
                                                    const IpAddress& source) {
  std::optional<Egress>& route = routes_[address];
  if (!route) route = find_egress(address, source);
  return route;
}

std::optional<std::string> ObstacleFinder::find(const Connection& connection) {
  if (!rules_) return std::nullopt;
  Ruleset& rules = *rules_;
  const auto& first = egress(connection.destination.address, connection.client);
  const auto& last = egress(connection.backend.address, connection.client);
  if (!first || !last) {
    return "there is no usable route; see `ip rule` and `ip route get " +
           (first ? connection.backend : connection.destination).address.to_string() + '`';
  }
  const std::string& in = connection.client_link;
  const bool is_direct = connection.destination == connection.backend;
  const bool ends_in_ipvs = connection.uses_ipvs && !is_direct && !in.empty();
  const Endpoint& to = ends_in_ipvs ? connection.destination : connection.backend;
  Packet packet{connection.client,   to.address,      in, ends_in_ipvs ? "lo" : last->link,
                connection.protocol, to.port.number()};
  if (connection.client_port) packet.source_port = connection.client_port->number();
  if (to != connection.destination) packet.before_dnat = connection.destination;

  const bool is_forwarded = !in.empty() && packet.out != "lo";
  if (const auto setting = disabled_forwarding(packet.source.family(), in);
      setting && is_forwarded) {
    return "IP forwarding is disabled; run `sysctl -w " + *setting + "=1`";
  }
  if (auto found = find_chain(rules, connection, packet,
                              request_hops(connection, first->link, packet.out))) {
    return found;
  }
  // A UDP request may have no response.
  if (connection.protocol == Protocol::udp) return std::nullopt;
  const bool leaves_host = is_forwarded && last->kind != "bridge";
  const bool is_masqueraded = leaves_host && rules.may_translate_source(packet);
  if (leaves_host && connection.needs_source_nat && !is_masqueraded) {
    return "no rule masquerades the containers on " + in + "; " + kMasqueradingFix;
  }
  return check_response(rules, connection, packet,
                        is_masqueraded ? last->source.value_or(packet.source) : packet.source);
}

}  // namespace muster::firewall
