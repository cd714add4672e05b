#pragma once

#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include "base/io/netlink.hpp"
#include "base/prefix.hpp"
#include "base/result.hpp"
#include "network/core/docker_containers.hpp"
#include "network/io/overlay/path_checks.hpp"

/// Docker's bridges as the kernel shows them, without the Docker socket. All sockets are rtnetlink
/// sockets, and all errors are the kernel's.
namespace muster::host {

inline constexpr const char* kDefaultDockerBridge = "docker0";

using network::docker_bridge_name;

struct DockerBridge {
  std::string name;
  IpAddress gateway;
  Prefix subnet;  // IPv4
  bool has_containers = false;
};

/// Returns the bridges that have one of Docker's or the overlay's names, or that have containers.
Result<std::vector<DockerBridge>> read_docker_bridges(netlink::Socket& socket);

/// Enables hairpin mode on the bridge ports of Docker's containers. With br_netfilter, a container
/// cannot otherwise reach itself through a VIP.
Result<void> enable_docker_hairpin(netlink::Socket& socket);

/// Passes the traffic between the containers of an overlay network through netfilter, so that
/// network policy applies to it. Does nothing if Docker has no bridge for the network.
Result<void> filter_docker_bridge(netlink::Socket& socket, const std::string& network);

/// Returns true if the running dockerd started before `muster docker install` last changed its
/// settings. `record_file` is that command's record of the change.
bool is_docker_restart_pending(
    const std::filesystem::path& record_file = "/etc/docker/daemon.json.muster-dns");

struct DockerExpectations {
  std::optional<IpAddress> dns_address = {};  // the containers' name server
  std::vector<network::NodeNetwork> networks = {};
  bool has_policy = false;
  bool has_vips = false;                 // lb.enabled
  std::vector<Prefix> masqueraded = {};  // lb.outside: muster masquerades their VIP connections
};

/// Returns the faults that affect Docker's containers. Returns nothing on a host without Docker.
std::vector<network::PathProblem> find_docker_problems(const DockerExpectations& expected);

/// Returns the faults that the firewall's rules suggest. They are advice for `muster check`.
std::vector<network::PathProblem> predict_docker_problems(const DockerExpectations& expected);

}  // namespace muster::host
