#include "daemon/network/docker_module.hpp"

#include <algorithm>
#include <net/if.h>
#include <utility>

#include "base/io/nft/tables.hpp"
#include "base/io/task_group.hpp"
#include "base/text.hpp"
#include "daemon/dns/dns_module.hpp"
#include "daemon/health/health.hpp"
#include "daemon/lb/lb_module.hpp"
#include "daemon/network/network_module.hpp"
#include "host/docker_bridges.hpp"
#include "host/docker_ports.hpp"

namespace muster::daemon {
namespace {

/// Events report the changes. The period covers failures and reloads.
constexpr Duration kDockerFollowInterval{5'000};
/// Half the delay of the problem kind.
constexpr Duration kDockerInspectInterval{5'000};

}  // namespace

bool DockerModule::follow_published_ports() {
  if (!lb_.is_running() && !network_.has_policy()) return true;
  if (!netfilter_) {
    auto opened = netlink::Socket::open(NETLINK_NETFILTER);
    if (!opened) return false;
    netfilter_ = *std::move(opened);
  }
  const std::uint32_t generation = nft::generation(*netfilter_);
  if (generation == generation_) return true;
  const auto ports = host::read_docker_ports(*netfilter_);
  if (!ports) {
    netfilter_.reset();
    return false;
  }
  generation_ = generation;
  runtime_.docker_ports.show(std::make_shared<const std::vector<host::DockerPort>>(*ports));
  if (!lb_.is_running()) return true;
  has_published_ports_ = !ports->empty();
  lb_.running_balancer()->set_published_ports(
      host::published_ports(*ports, runtime_.config.lb.forward_accept));
  return true;
}

void DockerModule::follow_bridge_ports() {
  const Config& config = runtime_.config;
  std::vector<std::string> filtered;
  for (const ContainerNetwork& network : config.networks.all) {
    if (network.docker && network_.has_policy()) filtered.push_back(network.name);
  }
  // A filtered bridge needs hairpin mode, too. So does a container whose own VIP bypasses the
  // proxy.
  const bool bypasses_proxy = config.lb.forward_accept && has_published_ports_;
  if (!config.docker.enabled && filtered.empty() && !bypasses_proxy) return bridge_error_.clear();
  auto socket = netlink::Socket::open(NETLINK_ROUTE);
  if (socket && config.docker.dns_address) allow_dns_clients(*socket);
  auto done = socket ? host::enable_docker_hairpin(*socket) : socket.error();
  for (const std::string& network : filtered) {
    if (done) done = host::filter_docker_bridge(*socket, network);
  }
  bridge_error_ = done ? std::string{} : done.error().message();
}

void DockerModule::allow_dns_clients(netlink::Socket& socket) {
  const auto bridges = host::read_docker_bridges(socket);
  if (!bridges) return;  // the start of the next container causes another attempt
  std::vector<Prefix> subnets;
  subnets.reserve(bridges->size());
  for (const host::DockerBridge& bridge : *bridges) subnets.push_back(bridge.subnet);
  dns_.allow_docker_clients(subnets);
}

void DockerModule::poll() {
  if (following_ || tasks_ == nullptr) return;
  follow_published_ports();
  const bool has_docker_network =
      std::ranges::any_of(runtime_.config.networks.all, &ContainerNetwork::docker);
  following_ = runtime_.config.docker.enabled || has_docker_network || has_published_ports_ ||
               ::if_nametoindex(host::kDefaultDockerBridge) != 0;
  if (!following_) return;
  // A new container waits for these two, so they do not queue behind other checks.
  HostChecks& checks = runtime_.checks;
  tasks_->spawn(checks.repeat({"docker_ports", kDockerFollowInterval, {HostEvent::firewall}},
                              [this](CheckRun& run) {
                                if (!follow_published_ports()) run.fail();
                              }));
  tasks_->spawn(checks.repeat({"docker_bridges",
                               kDockerFollowInterval,
                               {HostEvent::link, HostEvent::address, HostEvent::firewall}},
                              [this](CheckRun& run) {
                                follow_bridge_ports();
                                if (!bridge_error_.empty()) run.fail();
                              }));
  tasks_->spawn(checks.repeat({"docker", kDockerInspectInterval},
                              [this](CheckRun& run) { return inspect(run); }));
}

asio::awaitable<void> DockerModule::inspect(CheckRun& run) {
  const Config& config = runtime_.config;
  host::DockerExpectations expected{.dns_address = config.docker.dns_address,
                                    .networks = network_.node_file().networks,
                                    .has_policy = network_.has_policy()};
  auto find = [expected = std::move(expected), is_set_up = config.docker.enabled] {
    auto problems = host::find_docker_problems(expected);
    if (is_set_up && host::is_docker_restart_pending()) {
      problems.push_back(
          {"A restart of Docker is pending, so its name servers or its userland proxy are not yet "
           "as `muster docker install` set them",
           "drain the node at a convenient time, and restart Docker"});
    }
    return problems;
  };
  auto finding = run.on_thread<std::vector<network::PathProblem>>(std::move(find));
  const std::vector<network::PathProblem> found = co_await std::move(finding);
  problems_.clear();
  for (const network::PathProblem& one : found) {
    problems_.push_back(one.description + "; " + one.remedy);
  }
}

void DockerModule::check_health(HealthReport& report) {
  std::vector<std::string> problems = problems_;
  if (!bridge_error_.empty()) {
    problems.push_back("cannot enable hairpin mode or network policy on Docker's bridges: " +
                       bridge_error_ + "; check that the daemon has CAP_NET_ADMIN");
  }
  check_docker(problems, report);
}

void check_docker(const std::vector<std::string>& problems, HealthReport& report) {
  if (!problems.empty()) report.warn("docker", some_of(problems, kMaxListed));
}

}  // namespace muster::daemon
