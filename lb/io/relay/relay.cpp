#include "lb/io/relay/relay.hpp"

#include <algorithm>
#include <cerrno>
#include <netinet/in.h>  // must precede the kernel's headers

#include <linux/netfilter.h>

#include "base/io/firewall/ruleset.hpp"
#include "base/io/nft/owned_table.hpp"
#include "base/io/nft/table_names.hpp"
#include "base/io/nft/table_writer.hpp"
#include "base/io/nft/tables.hpp"
#include "base/io/rtnetlink.hpp"
#include "base/io/sysctl.hpp"

namespace muster::lb::relay {
namespace {

constexpr std::uint32_t kIpAndTcpHeaderBytes = 40;
constexpr std::uint32_t kMaxDeviceMtu = 9000;

std::set<IpAddress> other_nodes(const RelaySpec& spec) {
  std::set<IpAddress> nodes;
  for (const auto& entry : spec.plan.rankings) {
    for (const RankedNode& node : entry.second) nodes.insert(node.address);
  }
  nodes.erase(spec.self);
  return nodes;
}

/// The route to 0.0.0.0 is local, so another address stands for all clients.
IpAddress sample_client(const Prefix& range) {
  return range.length == 0 ? rtnl::remote_address(Family::v4) : range.address;
}

/// Returns false only if no client is reachable. A range may be wider than its routes.
bool has_route_to_clients(netlink::Socket& socket, const std::vector<Prefix>& clients) {
  const auto is_routed = [&socket](const Prefix& range) {
    return rtnl::route_to(socket, sample_client(range)).has_value();
  };
  if (std::ranges::any_of(clients, is_routed)) return true;
  const auto overlaps = [&clients](const rtnl::Route& route) {
    return std::ranges::any_of(clients, [&route](const Prefix& range) {
      return range.contains(route.destination.address) || route.destination.contains(range.address);
    });
  };
  const auto routes = rtnl::routes(socket, Family::v4, {.type = RTN_UNICAST, .keep = overlaps});
  return !routes || !routes->empty();
}

/// Returns the names of the interfaces that have a route to the clients through a router.
std::set<std::string> links_to_clients(netlink::Socket& socket,
                                       const std::vector<Prefix>& clients) {
  std::set<std::string> names;
  for (const Prefix& range : clients) {
    const auto route = rtnl::route_to(socket, sample_client(range));
    if (!route || !route->gateway) continue;
    if (const auto link = rtnl::find_link(socket, route->link); link && *link)
      names.insert((*link)->name);
  }
  return names;
}

/// Returns an empty string unless a rule certainly drops the tunnel's packets.
std::string find_firewall_obstacle(const RelaySpec& spec, const std::string& uplink) {
  const auto peer = std::ranges::find_if(
      spec.members, [&spec](const IpAddress& one) { return one != spec.self; });
  if (peer == spec.members.end()) return {};
  auto ruleset = firewall::Ruleset::read();
  if (!ruleset) return {};
  const auto blocker = [&ruleset](const firewall::Packet& packet, std::uint32_t hook) {
    const auto chains = ruleset->blocking_chains(packet, hook);
    return chains.empty() ? std::string{} : "firewall chain " + chains.front().to_string();
  };
  const std::string drops_port =
      " drops UDP port " + std::to_string(kReturnPort) + "; open it for the other nodes";
  std::string chain = blocker({.source = *peer,
                               .destination = spec.self,
                               .in = uplink,
                               .protocol = Protocol::udp,
                               .port = kReturnPort,
                               .has_local_destination = true},
                              NF_INET_LOCAL_IN);
  if (!chain.empty()) return chain + drops_port + ", or set lb.forward_accept = true";
  chain = blocker({spec.self, *peer, {}, uplink, Protocol::udp, kReturnPort}, NF_INET_LOCAL_OUT);
  if (!chain.empty()) return chain + drops_port;
  if (spec.plan.services.empty() || spec.clients.empty()) return {};
  // A relayed packet passes the output hook before it enters the tunnel.
  const Vip& vip = *spec.plan.services.begin();
  chain = blocker({sample_client(spec.clients.front()),
                   vip.endpoint.address,
                   {},
                   kReturnDevice,
                   vip.protocol,
                   vip.endpoint.port.number()},
                  NF_INET_LOCAL_OUT);
  return chain.empty()
             ? chain
             : chain + " drops relayed packets; accept all output to interface " + kReturnDevice;
}

std::string tunnel_error(const ErrorCode& error) {
  std::string text =
      std::string{"cannot configure the tunnel "} + kReturnDevice + ": " + error.message();
  if (error.value() == EADDRINUSE) text += "; free UDP port " + std::to_string(kReturnPort);
  if (error.value() == ENETUNREACH) text += "; remove other routes and rules for 169.254.112.0/20";
  return text;
}

}  // namespace

Result<Relay> Relay::open() {
  auto routes = netlink::Socket::open(NETLINK_ROUTE);
  if (!routes) return routes.error();
  auto tables = netlink::Socket::open(NETLINK_NETFILTER);
  if (!tables) return tables.error();
  return Relay{std::move(*routes), std::move(*tables)};
}

std::optional<Relay::Inherited> Relay::adopt() {
  auto nodes = tunnel_.adopt();
  auto services = tables_.read_services(kServiceSet);
  auto direct = tables_.read_services(kDirectSets.front());
  auto senders = tables_.read_senders();
  if (nodes && !services) (void)hold_packets_if_flushed({});  // the first plan can take long
  if (!nodes || !services || !direct || !senders) return std::nullopt;
  return Inherited{*std::move(services), *std::move(direct), *std::move(nodes),
                   std::move(*senders)};
}

/// The first uplink in `host_` has the tunnel's address. Returns an error, or an empty string.
std::string Relay::inspect_host(const RelaySpec& spec) {
  netlink::Socket& socket = tunnel_.socket();
  const auto addresses = rtnl::addresses(socket, Family::v4);
  if (!addresses) return "cannot read this node's addresses: " + addresses.error().message();
  const auto own = std::ranges::find(*addresses, spec.self, &rtnl::Address::address);
  const auto link = rtnl::find_link(socket, own != addresses->end() ? own->link : rtnl::kLoopback);
  if (own == addresses->end() || !link || !*link)
    return "no interface has the address " + spec.self.to_string();
  // An address on `lo` is reached through other interfaces, which rarely have less than this MTU.
  constexpr std::uint32_t kEthernetMtu = 1500;
  mtu_ = own->link == rtnl::kLoopback ? kEthernetMtu : std::min((*link)->mtu, kMaxDeviceMtu);
  has_client_route_ = has_route_to_clients(socket, spec.clients);
  RuleSettings host{spec.self};
  host.uplinks = {(*link)->name};
  for (const std::string& name : links_to_clients(socket, spec.clients)) {
    if (name != (*link)->name) host.uplinks.push_back(name);
  }
  host.max_segment_size =
      static_cast<std::uint16_t>(mtu_ - vxlan::tunnel_overhead(Family::v4) - kIpAndTcpHeaderBytes);
  host.is_tcp_loose = read_sysctl("/proc/sys/net/netfilter/nf_conntrack_tcp_loose") != 0U;
  host_ = std::move(host);
  return {};
}

/// A new device opens its port, so the source filter comes first. Otherwise, the next hops come
/// before the maps that refer to them.
std::string Relay::apply(const RelaySpec& spec, Recheck recheck, TimePoint now) {
  const std::set<IpAddress> nodes = other_nodes(spec);
  const NextHopMap& next_hops = tunnel_.assign(nodes);
  ReturnTables::Wanted wanted{*host_, spec.members, spec.plan, spec.senders};
  wanted.senders.insert(nodes.begin(), nodes.end());
  wanted.members.insert(nodes.begin(), nodes.end());
  wanted.members.insert(spec.self);
  wanted.settings.clients = spec.clients;
  wanted.settings.containers = spec.containers;
  for (const auto& entry : spec.plan.rankings) wanted.settings.addresses.push_back(entry.first);

  if (tunnel_.is_verified()) (void)tunnel_.add_next_hops();  // a failure makes it unverified
  if (const auto done = tables_.reconcile(wanted, next_hops, recheck.tables, now); !done) {
    return "cannot apply the nftables table muster_return: " + done.error().message();
  }
  if (recheck.host || !tunnel_.is_verified()) {
    auto done = tunnel_.verify(spec.self, mtu_);
    if (done) done = tunnel_.add_next_hops();
    if (!done) return tunnel_error(done.error());
  }
  (void)tunnel_.remove_stale_next_hops();  // a leftover entry does no harm
  return {};
}

Obstacle Relay::reconcile(const RelaySpec& spec, Recheck recheck, TimePoint now) {
  recheck.host = recheck.host || !host_ || host_->self != spec.self;
  if (recheck.host) {
    if (std::string error = inspect_host(spec); !error.empty()) {
      host_.reset();
      return {std::move(error)};
    }
  }
  if (std::string error = apply(spec, recheck, now); !error.empty()) return {std::move(error)};
  if (!has_client_route_) {
    firewall_obstacle_.reset();
    return {"it has no route to the clients in lb.outside, so its tasks cannot respond; add one",
            true};
  }
  const bool has_services = !spec.plan.services.empty();
  if (std::exchange(had_services_, has_services) != has_services || recheck.firewall ||
      !firewall_obstacle_)
    firewall_obstacle_ = find_firewall_obstacle(spec, host_->uplinks.front());
  return {*firewall_obstacle_, !firewall_obstacle_->empty()};
}

Result<void> hold_packets_if_flushed(const ReturnPlan& plan) {
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  if (!socket) return socket.error();
  const auto table = muster::nft::read_table(*socket, Family::v4, muster::nft::kReturnTable);
  if (!table) return table.error();
  if (table->there) return {};
  std::vector<IpAddress> addresses;
  addresses.reserve(plan.rankings.size());
  for (const auto& entry : plan.rankings) addresses.push_back(entry.first);
  netlink::Writer out;
  muster::nft::begin_batch(out, socket->next_sequence());
  write_holding_table(out, *socket, addresses);
  if (const auto done = muster::nft::commit(*socket, out); !done) return done;
  const auto ipv6_table = muster::nft::read_table(*socket, Family::v6, muster::nft::kReturnTable);
  if (!ipv6_table) return ipv6_table.error();
  if (ipv6_table->there) return {};
  netlink::Writer ipv6;  // separate, because the kernel may lack IPv6
  muster::nft::begin_batch(ipv6, socket->next_sequence());
  write_ipv6_table(ipv6, *socket);
  return muster::nft::commit(*socket, ipv6);
}

/// The device goes first, so that its port is never open without the source filter.
Result<std::vector<std::string>> remove_from_kernel() {
  std::vector<std::string> removed;
  auto routes = netlink::Socket::open(NETLINK_ROUTE);
  if (!routes) return routes.error();
  const auto link = rtnl::find_link(*routes, kReturnDevice);
  if (!link) return link.error();
  if (*link) {
    if (const auto done = rtnl::remove_link(*routes, (*link)->index); !done) return done.error();
    removed.push_back(std::string{"tunnel "} + kReturnDevice);
  }
  auto tables = netlink::Socket::open(NETLINK_NETFILTER);
  if (!tables) return removed;  // the kernel has no netfilter
  const auto count = muster::nft::remove_tables(*tables, muster::nft::kReturnTable);
  if (!count) return count.error();
  if (*count > 0) removed.push_back(std::string{"nftables table "} + muster::nft::kReturnTable);
  return removed;
}

}  // namespace muster::lb::relay
