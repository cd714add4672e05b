#include "daemon/relay/direct_return_module.hpp"

#include <algorithm>
#include <spdlog/spdlog.h>
#include <unistd.h>
#include <utility>

#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/asio/use_awaitable.hpp>

#include "base/io/nft/table_names.hpp"
#include "base/io/sysctl.hpp"
#include "base/io/task_group.hpp"
#include "base/io/token.hpp"
#include "base/io/worker.hpp"
#include "base/text.hpp"
#include "cluster/core/network_part.hpp"
#include "daemon/gossip/capabilities.hpp"
#include "daemon/gossip/gossip_module.hpp"
#include "daemon/lb/lb_module.hpp"
#include "daemon/state/cluster_state.hpp"
#include "lb/core/driver_limits.hpp"
#include "lb/core/vip_table.hpp"

namespace muster::daemon {
namespace {

/// How long a new daemon waits for the current state and the members before it ranks without them.
constexpr Duration kRelayStartWait{15'000};
/// Sysctls, routes and neighbor entries change without an event that this module receives.
constexpr Duration kRelayHostInterval{5'000};
constexpr Duration kRelayRetryInterval{1'000};
/// The pause after a run, in which further changes are batched.
constexpr Duration kRelayBatchTime{10};
/// The pause grows, so that planning uses one part in this many of the control thread.
constexpr int kRelayCostFactor = 20;

/// Mesos and gossip may use different networks.
std::set<IpAddress> mesos_and_gossip_addresses(const Member& member, const ClusterState& state) {
  const auto& agents = state.view().agents();
  const auto agent = agents.find(AgentId{std::string{member.tag(kAgentKey).value_or("")}});
  std::set<IpAddress> addresses;
  if (agent != agents.end()) addresses.insert_range(agent->second->addresses);
  for (const Endpoint& endpoint : member.endpoints) addresses.insert(endpoint.address);
  return addresses;
}

/// Returns the IPv6 addresses by which network policy or Mesos knows a node.
std::set<IpAddress> ipv6_addresses(const Member& member, const ClusterState& state) {
  std::set<IpAddress> addresses = mesos_and_gossip_addresses(member, state);
  if (member.agent_endpoint) addresses.insert(member.agent_endpoint->address);
  if (const auto part = cluster::network_part(member)) addresses.insert(part->address);
  std::erase_if(addresses, [](const IpAddress& address) { return address.is_v4(); });
  return addresses;
}

std::string describe(const lb::relay::Obstacle& obstacle) {
  return obstacle.cause.empty() && !obstacle.ipv6_cause.empty() ? "for IPv6, " + obstacle.ipv6_cause
                                                                : obstacle.cause;
}

}  // namespace

DirectReturnModule::DirectReturnModule(Runtime& runtime, const ClusterState& state,
                                       GossipModule& gossip, LbModule& lb)
    : runtime_{runtime},
      state_{state},
      gossip_{gossip},
      lb_{lb},
      planners_{lb::ReturnPlanner{*Prefix::parse(runtime.config.lb.vip_range_v4)},
                lb::ReturnPlanner{*Prefix::parse(runtime.config.lb.vip_range_v6)}} {}

void DirectReturnModule::take_over_kernel() {
  // Without load balancing, the kernel state may belong to another daemon on this host.
  if (!lb_.is_running()) return;
  const bool is_enabled = runtime_.config.lb.direct_return;
  const std::string limit{lb::limits_of(lb_.balancer()->status().driver).direct_return};
  if (is_enabled && !limit.empty()) {
    obstacle_.cause = limit + ", which this kernel does not support; upgrade the kernel";
  }
  if (!is_enabled || !obstacle_.cause.empty()) {
    const auto removed = lb::relay::remove_from_kernel();
    if (!removed) {
      spdlog::warn("lb: cannot remove the kernel state of direct return: {}",
                   removed.error().message());
    } else if (!removed->empty()) {
      spdlog::info("lb: direct return is off; removed {}", join(*removed));
    }
    return;
  }
  auto relay = lb::relay::Relay::open();
  if (!relay) {
    obstacle_.cause = "cannot open a netlink socket: " + relay.error().message();
    return;
  }
  relay_.emplace(std::move(*relay));
  if (const auto inherited = relay_->adopt()) adopt(*inherited);
}

void DirectReturnModule::adopt(const lb::relay::Relay::Inherited& inherited) {
  const TimePoint now = Clock::now();
  const bool relays_ipv6 = inherited.tables.v6 && has_ipv6_clients();
  std::map<Vip, lb::ReturnMode> modes;
  for (const Family family : lb::relay::kBothFamilies) {
    if (family == Family::v6 && !relays_ipv6) continue;
    const lb::relay::Relay::InheritedTable& table = *inherited.tables[family];
    planners_[family].adopt(table.services, inherited.nodes, now);
    if (table.occupied) planners_[family].adopt_occupied(*table.occupied, now);
    for (const Vip& vip : table.direct) modes.try_emplace(vip);
  }
  planners_.v4.adopt_senders(inherited.senders, now);
  lb_.running_balancer()->set_return_modes(std::move(modes));
  is_inherited_ = true;
  gossip_.set_relay_capability(!inherited.tables.v4->occupied ? kRelayCapability
                               : relays_ipv6                  ? kIpv6RelayCapability
                                                              : kCurrentRelayCapability);
}

bool DirectReturnModule::has_ipv6_clients() const {
  return std::ranges::any_of(runtime_.config.lb.outside,
                             [](const Prefix& range) { return range.address.is_v6(); });
}

void DirectReturnModule::start(TaskGroup& tasks) {
  if (!relay_) return;
  auto watch = nft::TableWatch::open({nft::kReturnTable}, relay_->table_ports());
  if (!watch) return set_obstacle({"cannot watch nftables: " + watch.error().message()});
  thread_.emplace("relay");
  lb_.running_balancer()->on_settled([this] { wake(); });
  tasks.spawn(run());
  tasks.spawn(watch_tables(std::move(*watch)));
  tasks.spawn(runtime_.checks.repeat(
      {"direct_return", kRelayHostInterval, {HostEvent::link, HostEvent::address}},
      [this](CheckRun&) {
        recheck_.host = true;
        is_conntrack_liberal_ = conntrack_sysctl("tcp_be_liberal") != 0;
        member_list_.reset();  // the addresses of Mesos agents may have changed
        wake();
      }));
}

void DirectReturnModule::poll() {
  if (!applied_ && !obstacle_.cause.empty()) {  // there is no plan that would set the modes
    lb::Balancer& balancer = *lb_.running_balancer();
    std::map<Vip, lb::ReturnMode> modes;
    for (const Vip& vip : balancer.table().direct_return_vips())
      modes[vip].reason = lb::MasqueradeReason::cannot_relay;
    balancer.set_return_modes(std::move(modes));
  }
  if (!thread_) return;
  if (std::exchange(has_firewall_changed_, false)) recheck_.firewall = true;
  if (!applied_ || recheck_.firewall || member_list_ != gossip_.advertised_members()) wake();
}

void DirectReturnModule::wake() {
  if (!std::exchange(is_due_, true)) pause_.cancel();
}

/// A ranking from a saved state or without the members would differ from that of the other nodes.
bool DirectReturnModule::may_program() const {
  if (applied_) return true;
  const lb::Balancer::Status status = lb_.balancer()->status();
  const bool has_joined = !gossip_.enabled() || !gossip_.status().publisher.empty();
  return status.has_programmed_state && ((status.is_confirmed && has_joined) ||
                                         Clock::now() >= runtime_.started + kRelayStartWait);
}

void DirectReturnModule::read_members() {
  const gossip::MemberList members = gossip_.advertised_members();
  if (std::exchange(member_list_, members) == members) return;
  const bool had_peer = members_.v4.size() > 1;
  can_relay_ = {};
  stopped_.clear();
  members_ = {};
  std::map<IpAddress, const Member*> member_at;
  for (const Member& member : *members) {
    members_.v6.insert_range(ipv6_addresses(member, state_));
    for (const IpAddress& address : tunnel_addresses(member, state_)) {
      // A live member has replaced any other at its address.
      if (member.status == MemberStatus::alive || !member_at.contains(address))
        member_at[address] = &member;
    }
  }
  has_previous_release_ = false;
  for (const auto& [address, member] : member_at) {
    members_.v4.insert(address);
    can_relay_.v4[address] = has_capability(*member, kRelayCapability);
    can_relay_.v6[address] = has_capability(*member, kIpv6RelayCapability);
    if (member->status != MemberStatus::alive) stopped_.insert(address);
    // The kernel of a stopped daemon still relays.
    if (can_relay_.v4[address] && !has_capability(*member, kCurrentRelayCapability) &&
        member->status != MemberStatus::host_down)
      has_previous_release_ = true;
  }
  if (!had_peer) recheck_.firewall = true;  // that check needs the address of a peer
}

std::optional<lb::relay::RelaySpec> DirectReturnModule::make_spec() {
  const Config& config = runtime_.config;
  lb::Balancer& balancer = *lb_.running_balancer();
  read_members();
  // Other nodes send to the address of the tasks' Mesos agent. An absent agent usually returns.
  const auto known = balancer.table().known_by(Family::v4);
  if (known && members_.v4.contains(*known)) self_ = known;
  if (!self_) self_ = known ? known : config.node.own();
  if (!self_ || !self_->is_v4()) return std::nullopt;

  lb::relay::RelaySpec spec{.self = *self_};
  for (const Prefix& range : config.lb.outside)
    spec.families[range.address.family()].clients.push_back(range);
  for (const ContainerNetwork& network : config.networks.all) {
    spec.families.v4.containers.push_back(network.subnet);
    if (network.subnet6) spec.families.v6.containers.push_back(*network.subnet6);
  }
  for (const Family family : lb::relay::kBothFamilies) {
    const bool is_v4 = family == Family::v4;
    const lb::RelayNodes nodes{
        .self = *self_,
        .can_self_relay = obstacle_.cause.empty() && (is_v4 || obstacle_.ipv6_cause.empty()),
        .members = can_relay_[family],
        .stopped = stopped_,
        .is_family_enabled = is_v4 || has_ipv6_clients(),
        .has_previous_release = has_previous_release_};
    spec.families[family].members = members_[family];
    spec.families[family].plan =
        planners_[family].plan(balancer.table(), balancer.applied(), nodes, Clock::now());
  }
  spec.senders = planners_.v4.senders();
  return spec;
}

void DirectReturnModule::set_obstacle(lb::relay::Obstacle obstacle) {
  const bool relays_ipv6 = has_ipv6_clients() && obstacle.ipv6_cause.empty();
  gossip_.set_relay_capability(!obstacle.cause.empty() ? std::string_view{}
                               : relays_ipv6           ? kIpv6RelayCapability
                                                       : kCurrentRelayCapability);
  if (obstacle == obstacle_) return;
  obstacle_ = std::move(obstacle);
  is_due_ = true;  // the modes depend on it
  if (const std::string cause = describe(obstacle_); cause.empty()) {
    spdlog::info("lb: this node can relay for direct return again");
  } else {
    spdlog::warn("lb: this node cannot relay for direct return: {}", cause);
  }
}

asio::awaitable<void> DirectReturnModule::reconcile() {
  const TimePoint start = Clock::now();
  const std::optional<lb::relay::RelaySpec> spec = make_spec();
  batch_time_ = std::chrono::ceil<Duration>(kRelayCostFactor * (Clock::now() - start));
  if (!spec) {
    due_at_ = TimePoint::max();
    set_obstacle({"it has no IPv4 address; set node.address"});
    co_return;
  }
  auto modes = planners_.v4.modes();
  modes.insert_range(planners_.v6.modes());
  const lb::relay::Recheck recheck = std::exchange(recheck_, {});
  if (spec != applied_ || recheck.host || recheck.tables || recheck.firewall ||
      Clock::now() >= due_at_) {
    auto running = on_worker<lb::relay::Obstacle>(
        *thread_, [&] { return relay_->reconcile(*spec, recheck, Clock::now()); });
    lb::relay::Obstacle found = co_await std::move(running);
    applied_ = spec;
    const bool must_retry = !found.cause.empty() && !found.can_masquerade;
    due_at_ = must_retry ? Clock::now() + kRelayRetryInterval : relay_->next_due();
    set_obstacle(std::move(found));
  }
  lb_.running_balancer()->set_return_modes(std::move(modes));
}

asio::awaitable<void> DirectReturnModule::run() {
  asio::steady_timer batch{runtime_.context};
  for (;;) {
    is_due_ = false;
    const bool is_ready = may_program();
    if (is_ready) {
      auto reconciling = reconcile();
      co_await std::move(reconciling);
    }
    batch.expires_after(std::clamp(batch_time_, kRelayBatchTime, kRelayRetryInterval));
    co_await batch.async_wait(asio::use_awaitable);
    if (is_due_) continue;
    pause_.expires_at(is_ready ? due_at_ : TimePoint::max());  // poll() repeats the start
    co_await pause_.async_wait(kToken);
  }
}

asio::awaitable<void> DirectReturnModule::watch_tables(nft::TableWatch watch) {
  // Asio closes the descriptor that it is given.
  asio::posix::stream_descriptor descriptor{runtime_.context, ::dup(watch.fd())};
  for (;;) {
    co_await descriptor.async_wait(asio::posix::stream_descriptor::wait_read, asio::use_awaitable);
    const nft::TableWatch::Changes changes = watch.drain();
    if (changes.firewall || changes.lost) has_firewall_changed_ = true;
    if (!changes.foreign && !changes.lost) continue;
    // Even a node that does not relay may have the device, which accepts anything without a table.
    const bool is_relaying = applied_ && obstacle().empty();
    (void)lb::relay::hold_packets_if_flushed(is_relaying ? &*applied_ : nullptr);
    recheck_.tables = true;
    wake();
  }
}

std::string DirectReturnModule::obstacle() const {
  if (!runtime_.config.lb.direct_return) return {};
  // A firewall change on all nodes must not withdraw the range, because masquerading still works.
  if (!obstacle_.cause.empty() && !obstacle_.can_masquerade)
    return "it cannot relay for direct return: " + obstacle_.cause;
  return applied_ || is_inherited_ ? "" : "the rules of direct return are not installed yet";
}

void DirectReturnModule::check_health(HealthReport& report) {
  check_direct_return(describe(obstacle_), report);
  if (thread_ && !applied_ && obstacle_.cause.empty())
    report.pending.emplace_back("the rules of direct return are not installed yet");
  const auto relays = [this](Family family) {
    return !applied_->families[family].plan.services.empty();
  };
  // This is no obstacle, because masquerading would hide the clients' addresses from the tasks.
  if (is_conntrack_liberal_ && applied_ && std::ranges::any_of(lb::relay::kBothFamilies, relays)) {
    report.warn("direct_return",
                "Connections with direct return can break if their clients reuse ports, because "
                "conntrack accepts segments outside the TCP window; run: sysctl -w "
                "net.netfilter.nf_conntrack_tcp_be_liberal=0");
  }
}

std::vector<IpAddress> tunnel_addresses(const Member& member, const ClusterState& state) {
  std::set<IpAddress> addresses = mesos_and_gossip_addresses(member, state);
  std::erase_if(addresses, [](const IpAddress& address) { return !address.is_v4(); });
  return {addresses.begin(), addresses.end()};
}

void check_direct_return(const std::string& error, HealthReport& report) {
  if (error.empty()) return;
  report.fail("direct_return", "This node cannot relay for direct return: " + error, Gate::closed);
}

}  // namespace muster::daemon
