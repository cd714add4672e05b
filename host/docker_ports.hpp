#pragma once

#include <vector>

#include "base/io/netlink.hpp"
#include "base/io/snapshot.hpp"
#include "base/result.hpp"
#include "lb/core/published_ports.hpp"

/// Reads the ports that Docker publishes from its firewall rules, without the Docker socket.
namespace muster::host {

struct DockerPort {
  Vip published;  // has the unspecified address if all addresses are published
  Endpoint container;
  bool has_proxy = false;  // Docker's userland proxy also serves the port
};

using DockerPortsCell = SnapshotCell<std::vector<DockerPort>>;

/// Decodes the chain `nat DOCKER` of iptables-nft. The rules of iptables-legacy are not visible.
/// `socket` is a netfilter socket. Errors are the kernel's.
Result<std::vector<DockerPort>> read_docker_ports(netlink::Socket& socket);

/// Returns the ports that the load balancer must replace with their containers. Without
/// `crosses_bridges`, it omits the ports that have a proxy, because Docker's firewall lets clients
/// on other bridges reach only the proxy.
lb::PublishedPorts published_ports(const std::vector<DockerPort>& ports, bool crosses_bridges);

}  // namespace muster::host
