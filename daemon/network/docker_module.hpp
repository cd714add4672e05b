#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include <boost/asio/awaitable.hpp>

#include "base/io/netlink.hpp"
#include "daemon/runtime.hpp"

namespace muster::daemon {

class DnsModule;
class LbModule;
class NetworkModule;

/// Follows Docker through the kernel, and never through the Docker socket. It passes published
/// ports to the load balancer, enables hairpin mode, and reports faults that affect containers.
class DockerModule final : public Module {
 public:
  DockerModule(Runtime& runtime, LbModule& lb, const NetworkModule& network, DnsModule& dns)
      : runtime_{runtime}, lb_{lb}, network_{network}, dns_{dns} {}

  /// Passes changed ports to the load balancer and to Runtime::docker_ports. The first call must
  /// precede the first VIP, so that a restart of the daemon changes no backend. Returns false if
  /// the ports cannot be read.
  bool follow_published_ports();
  void start(TaskGroup& tasks) override { tasks_ = &tasks; }
  /// Starts the loops once Docker appears, so that other hosts do not pay for them.
  void poll() override;
  void check_health(HealthReport& report) override;

 private:
  void follow_bridge_ports();
  /// Lets the containers on all bridges query external names.
  void allow_dns_clients(netlink::Socket& socket);
  asio::awaitable<void> inspect(CheckRun& run);

  Runtime& runtime_;
  LbModule& lb_;
  const NetworkModule& network_;
  DnsModule& dns_;
  TaskGroup* tasks_ = nullptr;
  bool following_ = false;
  std::optional<netlink::Socket> netfilter_;
  std::uint32_t generation_ = 0;  // of the ruleset, at the last complete read
  bool has_published_ports_ = false;
  std::string bridge_error_;
  std::vector<std::string> problems_;
};

void check_docker(const std::vector<std::string>& problems, HealthReport& report);

}  // namespace muster::daemon
