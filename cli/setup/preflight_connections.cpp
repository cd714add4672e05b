// The connections that `muster check` covers in addition to `muster status --wait`, which ignores
// them so that they cannot stop a rollout.

#include <algorithm>
#include <set>

#include "base/io/firewall/obstacle.hpp"
#include "base/io/rtnetlink.hpp"
#include "base/text.hpp"
#include "cli/setup/preflight.hpp"
#include "cli/table.hpp"
#include "cli/trace/probe.hpp"
#include "config/own_address.hpp"
#include "host/port_owner.hpp"
#include "network/io/overlay/path_checks.hpp"

namespace muster::cli {
namespace {

/// The self-test covers only UDP.
void check_dns_over_tcp(const config::Config& config, std::vector<PreflightResult>& found) {
  for (const config::Listener& listener : config.listeners) {
    if (listener.kind != config::Listener::Kind::dns) continue;
    for (const Endpoint& at : config::endpoints_of(listener, config.node)) {
      // The host's programs use loopback. A new address has no listener until a restart.
      if (!at.address.is_loopback() || host::port_owner({at}, host::Transport::tcp).empty())
        continue;
      const Probe probe = connect_to({at}, kConnectLimit).front();
      if (probe.accepted) continue;
      found.push_back(
          {PreflightResult::Level::missing,
           "large DNS responses fail, because they need TCP: " + describe_connection(at, probe),
           "accept loopback traffic in the firewall, with a rule such as `iif lo accept`"});
    }
  }
}

/// A node that cannot sign records never connects. An edge node still has `marathon.urls`.
bool may_query_marathon(const config::Config& config) {
  const config::Config::Gossip& gossip = config.gossip;
  const bool may_sign =
      !gossip.enabled || gossip.publishers.empty() || !gossip.signing_key_file.empty();
  return may_sign && !config.marathon.urls.empty();
}

/// One server is enough, because the others may be down for maintenance.
void check_marathon_port(const config::Config& config, std::vector<PreflightResult>& found) {
  std::vector<std::string> errors;
  std::vector<Endpoint> servers;
  for (const http::Url& url : config.marathon.urls) {
    const auto literal = IpAddress::parse(url.host);
    const auto addresses = literal ? std::vector{*literal} : system_resolve(url.host);
    if (addresses.empty()) errors.push_back(printable(url.host) + " does not resolve");
    for (const IpAddress& address : addresses) servers.push_back({address, url.port});
  }
  const std::vector<Probe> probes = connect_to(servers, kConnectLimit);
  if (std::ranges::any_of(probes, &Probe::accepted)) return;
  for (std::size_t i = 0; i < servers.size(); ++i) {
    errors.push_back(describe_connection(servers[i], probes[i]));
  }
  found.push_back({PreflightResult::Level::missing,
                   "Marathon is unreachable: " + join(errors, "; "),
                   "check that Marathon is running, marathon.urls, and the firewall"});
}

}  // namespace

std::vector<PreflightResult> advise_on_ingress_ports(const config::Config& config) {
  std::vector<PreflightResult> advice;
  const auto own = config.node.own();
  if (!own) return advice;
  const IpAddress client = rtnl::remote_address(own->family());
  const auto route = firewall::find_egress(client);
  if (!route) return advice;
  std::set<std::string> keys;
  for (const config::Listener& listener : config.listeners) {
    const bool is_on_node_address =
        !listener.address || listener.address->is_unspecified() || listener.address == own;
    if (listener.kind != config::Listener::Kind::haproxy || !is_on_node_address) continue;
    if (!keys.insert(listener.key).second) continue;
    std::string ports = std::to_string(listener.first.number());
    if (listener.first != listener.last) ports += '-' + std::to_string(listener.last.number());
    const network::RequiredFlow flow{
        "outside clients' connections to port " + ports + " (" + listener.key + ')',
        {client, *own, route->link, {}, Protocol::tcp, listener.first.number()},
        {network::accept_ports(Protocol::tcp, listener.first.number(), listener.last.number())}};
    add_findings(PreflightResult::Level::advice, network::check_firewall({flow}), advice);
  }
  return advice;
}

std::vector<PreflightResult> check_connections(const config::Config& config) {
  std::vector<PreflightResult> found;
  check_dns_over_tcp(config, found);
  if (may_query_marathon(config)) check_marathon_port(config, found);
  return found;
}

}  // namespace muster::cli
