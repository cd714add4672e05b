#include "daemon/network/bgp_module.hpp"

#include <algorithm>
#include <utility>

#include "base/io/task_group.hpp"
#include "daemon/lb/lb_module.hpp"
#include "daemon/relay/direct_return_module.hpp"
#include "daemon/state/cluster_state.hpp"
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

}  // namespace

BgpModule::BgpModule(Runtime& runtime, const ClusterState& state, const LbModule& lb,
                     const DirectReturnModule& direct_return)
    : runtime_{runtime}, state_{state}, lb_{lb}, direct_return_{direct_return} {}

void BgpModule::start(TaskGroup& tasks) {
  // Without load balancing, a lease may belong to another daemon on this host.
  if (lb_.balancer() != nullptr) {
    // The previous run may have had outside clients. After a failure, its lease expires.
    for (const Family family : {Family::v4, Family::v6}) {
      if (!has_outside_clients(runtime_.config, family)) (void)network::revoke_vip_lease(family);
    }
    if (!runtime_.config.lb.outside.empty()) {
      tasks.spawn(runtime_.checks.repeat({"vip_lease", kLeaseRenewalInterval},
                                         [this](CheckRun& run) { update_leases(run); }));
    }
  }
  tasks.spawn(runtime_.checks.repeat({"bgp_sessions", kSessionCheckInterval},
                                     [this](CheckRun& run) { return update_sessions(run); }));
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

/// Runs on the control thread, because a lease must not expire while it waits for other work.
void BgpModule::update_leases(CheckRun& run) {
  for (const Family family : {Family::v4, Family::v6}) {
    if (has_outside_clients(runtime_.config, family)) update_lease(family);
  }
  run.repeat_in(kLeaseRenewalInterval);
}

/// A host obstacle makes every connection fail, so the lease ends immediately. The other obstacles
/// occur briefly during each start or repair, while the kernel's rules usually still work. They
/// only stop the renewal.
void BgpModule::update_lease(Family family) {
  const Config& config = runtime_.config;
  const Prefix range =
      *Prefix::parse(family == Family::v4 ? config.lb.vip_range_v4 : config.lb.vip_range_v6);
  std::string obstacle;
  if (const auto found =
          network::find_vip_obstacle(range, config.lb.outside, config.node.addresses())) {
    obstacle = found->cause + "; " + found->fix;
    (void)network::revoke_vip_lease(family);
  } else {
    obstacle = balancer_obstacle();
    if (obstacle.empty()) obstacle = direct_return_.obstacle();
  }
  if (obstacle.empty()) {
    const Result<void> renewed = network::renew_vip_lease(family);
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

asio::awaitable<void> BgpModule::update_sessions(CheckRun& run) {
  Result<network::BgpSessions> sessions = network::BgpSessions{};
  if (!runtime_.config.bgp.peers.empty()) {
    auto read = [peers = runtime_.config.bgp.peers] { return network::read_bgp_sessions(peers); };
    auto reading = run.on_thread<Result<network::BgpSessions>>(std::move(read));
    sessions = co_await std::move(reading);
  }
  if (!sessions) run.fail();
  run.repeat_in(kSessionCheckInterval);  // a lost session must be reported soon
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
