#include "daemon/network/bgp_module.hpp"

#include <algorithm>
#include <utility>

#include "base/io/periodic.hpp"
#include "base/io/task_group.hpp"
#include "base/io/worker.hpp"
#include "daemon/cluster_state.hpp"
#include "daemon/lb/lb_module.hpp"
#include "lb/io/kernel/sysctl.hpp"
#include "network/io/bgp/vip_lease.hpp"
#include "network/io/bgp/vip_obstacles.hpp"

namespace muster::daemon {
namespace {

/// Leaves most of the lease's lifetime for a restart.
constexpr Duration kLeaseRenewalInterval{2'000};
/// Each check makes the kernel scan its table of TCP connections.
constexpr Duration kSessionCheckInterval{5'000};

bool has_outside_clients(const Config& config, Family family) {
  return std::ranges::any_of(config.lb.outside, [family](const Prefix& clients) {
    return clients.address.family() == family;
  });
}

/// Returns why the kernel does not forward packets of `family`, or an empty string if it does.
std::string forwarding_obstacle(Family family) {
  const std::string name =
      family == Family::v4 ? "net.ipv4.ip_forward" : "net.ipv6.conf.all.forwarding";
  std::string path = "/proc/sys/" + name;
  std::ranges::replace(path, '.', '/');
  if (lb::is_sysctl_on(path)) return {};
  return "IP forwarding is disabled; run `sysctl -w " + name + "=1`";
}

/// Returns why the host's settings make connections to the range fail, or an empty string.
std::string host_obstacle(const Prefix& vip_range, const std::vector<Prefix>& clients,
                          const std::vector<IpAddress>& node_addresses) {
  if (std::string obstacle = forwarding_obstacle(vip_range.address.family()); !obstacle.empty()) {
    return obstacle;
  }
  const auto obstacle = network::find_vip_obstacle(vip_range, clients, node_addresses);
  return obstacle ? obstacle->cause + "; " + obstacle->fix : "";
}

}  // namespace

BgpModule::BgpModule(Runtime& runtime, const ClusterState& state, const LbModule& lb)
    : runtime_{runtime},
      state_{state},
      lb_{lb},
      vips_offered_{metrics::gauge_family(
          runtime.registry, "muster_bgp_vips_offered",
          "1 while this node can serve outside clients and lets BIRD announce the VIP range")},
      session_up_{metrics::gauge_family(runtime.registry, "muster_bgp_session_up",
                                        "1 while this node has a BGP session with the peer")} {}

void BgpModule::start(TaskGroup& tasks) {
  // Without load balancing, a lease may belong to another daemon on this host.
  if (lb_.balancer() != nullptr) {
    tasks.spawn(every(
        kLeaseRenewalInterval, [this] { return update_leases(); }, FirstRun::immediately));
  }
  tasks.spawn(every(
      kSessionCheckInterval, [this] { return update_sessions(); }, FirstRun::immediately));
}

/// A stale state is no obstacle. A Mesos outage affects all nodes, which would all withdraw.
std::string BgpModule::balancer_obstacle() const {
  if (!lb_.is_running()) return "load balancing is unavailable";
  if (!state_.delivered_complete()) return "it has no cluster state yet";
  const lb::Balancer::Status status = lb_.balancer()->status();
  if (!status.healthy || !status.has_programmed_state) {
    return "the kernel's load balancer rules are out of sync";
  }
  if (status.outside_error.empty()) return {};
  return "cannot apply the nftables rules for lb.outside: " + status.outside_error;
}

asio::awaitable<void> BgpModule::update_leases() {
  for (const Family family : {Family::v4, Family::v6}) {
    if (has_outside_clients(runtime_.config, family)) {
      co_await update_lease(family);
    } else if (is_first_update_) {
      // The previous run may have had outside clients. After a failure, its lease expires.
      asio::post(runtime_.workers, [family] { (void)network::revoke_vip_lease(family); });
    }
  }
  is_first_update_ = false;
}

/// A host obstacle makes every connection fail, so the lease ends immediately. The other obstacles
/// occur briefly during each start or repair, while the kernel's rules usually still work. They
/// only stop the renewal.
asio::awaitable<void> BgpModule::update_lease(Family family) {
  const Config& config = runtime_.config;
  const Prefix range =
      *Prefix::parse(family == Family::v4 ? config.lb.vip_range_v4 : config.lb.vip_range_v6);
  auto check = [range, clients = config.lb.outside, own = config.node.addresses()] {
    return host_obstacle(range, clients, own);
  };
  auto checking = on_worker_abandonable<std::string>(runtime_.workers, std::move(check));
  std::string obstacle = co_await std::move(checking);
  if (!obstacle.empty()) {
    auto revoking = on_worker_abandonable<void>(
        runtime_.workers, [family] { (void)network::revoke_vip_lease(family); });
    co_await std::move(revoking);
  } else {
    obstacle = balancer_obstacle();
  }
  if (obstacle.empty()) {
    auto renewing = on_worker_abandonable<Result<void>>(
        runtime_.workers, [family] { return network::renew_vip_lease(family); });
    const Result<void> renewed = co_await std::move(renewing);
    if (!renewed) {
      obstacle = "cannot add " + network::vip_lease_address(family).to_string() +
                 " to interface lo: " + renewed.error().message();
    }
  }
  vips_offered_.Add({{"family", family == Family::v4 ? "ipv4" : "ipv6"}})
      .Set(obstacle.empty() ? 1 : 0);
  health_.vip_obstacles.erase(family);
  if (!obstacle.empty()) health_.vip_obstacles.emplace(family, std::move(obstacle));
}

asio::awaitable<void> BgpModule::update_sessions() {
  Result<network::BgpSessions> sessions = network::BgpSessions{};
  if (!runtime_.config.bgp.peers.empty()) {
    auto read = [peers = runtime_.config.bgp.peers] { return network::read_bgp_sessions(peers); };
    auto reading =
        on_worker_abandonable<Result<network::BgpSessions>>(runtime_.workers, std::move(read));
    sessions = co_await std::move(reading);
  }
  health_.sessions_error = sessions ? ""
                                    : "cannot list TCP sockets (" + sessions.error().message() +
                                          "); load the kernel module tcp_diag";
  health_.sessions = sessions ? *std::move(sessions) : network::BgpSessions{};
  export_sessions();
}

void BgpModule::export_sessions() {
  auto removed = std::exchange(session_gauges_, {});
  for (const bool is_up : {true, false}) {
    for (const network::BgpPeer& peer : is_up ? health_.sessions.up : health_.sessions.down) {
      const std::string name = peer.to_string();
      prometheus::Gauge& gauge = session_up_.Add({{"peer", name}});
      gauge.Set(is_up ? 1 : 0);
      session_gauges_.emplace(name, &gauge);
      removed.erase(name);
    }
  }
  for (const auto& entry : removed) session_up_.Remove(entry.second);
}

}  // namespace muster::daemon
