#include "network/io/cni/resolver.hpp"

#include <algorithm>

#include "base/io/rtnetlink.hpp"
#include "network/io/state_directory.hpp"

namespace muster::network::cni {
namespace {

/// A local server is either muster itself or unreachable from containers.
std::vector<IpAddress> remote_servers(netlink::Socket& routes, std::vector<IpAddress> servers) {
  std::erase_if(servers, [&routes](const IpAddress& server) {
    if (server.is_loopback() || server.is_unspecified()) return true;
    if (server.is_v6() && server.is_link_local()) return true;
    const auto local = rtnl::addresses(routes, server.family());
    return local && std::ranges::find(*local, server, &rtnl::Address::address) != local->end();
  });
  return servers;
}

}  // namespace

DnsSettings host_dns(netlink::Socket& routes, const NodeNetwork& network) {
  DnsSettings host = parse_resolver_file(read_system_file("/etc/resolv.conf"));
  if (!network.name_server || network.second_name_server) {
    host.servers.clear();
    return host;
  }
  host.servers = remote_servers(routes, std::move(host.servers));
  if (host.servers.empty()) {
    // With systemd-resolved, /etc/resolv.conf lists only the local stub.
    const std::string upstreams = read_system_file("/run/systemd/resolve/resolv.conf");
    host.servers = remote_servers(routes, parse_resolver_file(upstreams).servers);
  }
  return host;
}

}  // namespace muster::network::cni
