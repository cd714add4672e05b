#include "daemon/relay/tunnel_monitor.hpp"

#include <algorithm>
#include <exception>
#include <functional>
#include <utility>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>

#include "base/io/exceptions.hpp"
#include "base/io/periodic.hpp"
#include "base/io/task_group.hpp"
#include "base/text.hpp"
#include "daemon/gossip/capabilities.hpp"
#include "daemon/gossip/gossip_module.hpp"
#include "daemon/queries/port_paths.hpp"
#include "daemon/queries/query_module.hpp"
#include "daemon/relay/direct_return_module.hpp"
#include "lb/io/relay/return_rules.hpp"
#include "lb/io/relay/tunnel_probes.hpp"

namespace muster::daemon {
namespace {

constexpr Duration kTunnelProbeInterval{5'000};
static_assert(kTunnelProbeInterval < Duration{lb::relay::kProbeMilliseconds},
              "each probe must stay in the kernel's set until the next round reads it");
/// In a larger cluster, a node needs several rounds to probe all others.
constexpr std::size_t kTunnelProbesPerRound = 250;
/// Fewer probes are lost during a peer's restart, or until gossip notices its failure.
constexpr std::size_t kLostTunnelProbes = 4;
/// The other nodes receive the query of `muster connectivity` within this time.
constexpr Duration kTunnelProbeWait{1'000};

}  // namespace

TunnelMonitor::TunnelMonitor(Runtime& runtime, const ClusterState& state,
                             const GossipModule& gossip, const DirectReturnModule& direct_return,
                             QueryModule& queries)
    : runtime_{runtime}, state_{state}, gossip_{gossip}, direct_return_{direct_return} {
  queries.set_tunnel_probe([this](TimePoint since, std::function<void(std::string)> done) {
    if (!netfilter_) return done("");
    asio::co_spawn(runtime_.control(), probe_now(since),
                   [done = std::move(done)](const std::exception_ptr& failure, std::string lines) {
                     log_isolated("a probe of the tunnel", failure);
                     done(std::move(lines));
                   });
  });
}

void TunnelMonitor::start(TaskGroup& tasks) {
  if (!runtime_.config.lb.direct_return) return;
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  if (!socket) return;  // DirectReturnModule reports that
  netfilter_.emplace(std::move(*socket));
  tasks.spawn(every(
      kTunnelProbeInterval, [this] { return run_round(); }, FirstRun::immediately));
}

TunnelMonitor::Peers TunnelMonitor::peers() const {
  Peers found;
  bool can_self_relay = false;
  const gossip::MemberList members = gossip_.advertised_members();
  for (const Member& member : *members) {
    if (!has_capability(member, kRelayCapability)) continue;
    if (member.id == gossip_.self()) {
      can_self_relay = true;
    } else if (member.status == MemberStatus::alive) {
      found[member.address()] = tunnel_addresses(member, state_);
    }
  }
  return can_self_relay && own_address() ? found : Peers{};
}

std::optional<IpAddress> TunnelMonitor::own_address() const {
  // A restarted daemon selects the tunnel's address only when it has the cluster state.
  const auto own = direct_return_.address() ? direct_return_.address() : runtime_.config.node.own();
  return own && own->is_v4() ? own : std::nullopt;
}

void TunnelMonitor::send(const Peers& peers, std::size_t stride) {
  std::vector<IpAddress> targets;
  std::size_t position = round_;
  for (const auto& [name, addresses] : peers) {
    if (position++ % stride == 0) targets.insert(targets.end(), addresses.begin(), addresses.end());
  }
  if (const auto self = own_address()) lb::relay::send_probes(*self, targets);
}

std::vector<std::string> TunnelMonitor::find_silent(const Peers& peers, TimePoint since) {
  if (peers.empty() || !netfilter_) return {};
  const auto senders = lb::relay::read_probe_senders(*netfilter_, since);
  if (!senders) return {};
  const auto has_sent = [&senders](const IpAddress& address) { return senders->contains(address); };
  std::vector<std::string> silent;
  for (const auto& [name, addresses] : peers) {
    if (!addresses.empty() && std::ranges::none_of(addresses, has_sent)) silent.push_back(name);
  }
  return silent;
}

asio::awaitable<void> TunnelMonitor::run_round() {
  const Peers current = peers();
  const std::size_t stride = current.size() / kTunnelProbesPerRound + 1;
  ++round_;
  send(current, stride);
  auto previous = std::exchange(silent_rounds_, {});
  blocked_.clear();
  for (const std::string& peer : find_silent(current)) {
    const std::size_t rounds = previous[peer] + 1;
    silent_rounds_.emplace(peer, rounds);
    if (rounds >= kLostTunnelProbes * stride) blocked_.push_back(peer);
  }
  co_return;
}

asio::awaitable<std::string> TunnelMonitor::probe_now(TimePoint since) {
  send(peers(), 1);
  if (find_silent(peers(), since).empty()) co_return "";
  asio::steady_timer wait{runtime_.context, kTunnelProbeWait};
  co_await wait.async_wait(asio::use_awaitable);
  std::string lines;
  const auto self = own_address();
  if (!self) co_return lines;
  for (const std::string& peer : find_silent(peers(), since)) {
    lines += encode_silent_tunnel(peer, {*self, *Port::from(lb::kReturnPort)});
  }
  co_return lines;
}

void TunnelMonitor::check_health(HealthReport& report) {
  if (blocked_.empty()) return;
  // The gate stays open, because the cause can be on another node or in the network.
  report.fail("direct_return",
              "The tunnel of direct return receives nothing from " + some_of(blocked_, kMaxListed) +
                  ", so connections that are relayed from there fail; allow UDP port " +
                  std::to_string(lb::kReturnPort) + " between the nodes");
}

}  // namespace muster::daemon
