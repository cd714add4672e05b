#include "lb/io/ipvs/driver.hpp"

#include <array>
#include <cerrno>
#include <optional>
#include <utility>

#include <linux/netfilter/nf_tables.h>

#include "lb/core/kinds.hpp"
#include "lb/io/ipvs/driver_impl.hpp"
#include "lb/io/nft/link.hpp"

namespace muster::lb {
namespace {

using ipvs::Known;

/// Keepalives come after 7,200 s (tcp_keepalive_time): connections that send them stay.
constexpr std::uint32_t kTcpSeconds = 7500;
/// As conntrack has it for Vips. Where it is the client that has closed its end IPVS gives the
/// server 60 s, which nothing changes.
constexpr std::uint32_t kServerClosedSeconds = 3600;

}  // namespace

/// A different one for each, so that policy_of() can tell.
std::string_view IpvsDriver::scheduler_of(Policy policy) const {
  switch (policy) {
    case Policy::random:
      break;
    case Policy::round_robin:
      return config_.scheduler == "wrr" ? "rr" : "wrr";
    case Policy::source_hash:
      return config_.scheduler == "mh" ? "sh" : "mh";
  }
  return config_.scheduler;
}

Policy IpvsDriver::policy_of(std::string_view scheduler) const {
  for (const Policy policy : {Policy::random, Policy::round_robin, Policy::source_hash}) {
    if (scheduler == scheduler_of(policy)) return policy;
  }
  // None of ours: whatever is wanted differs from what no selector of ours has, and is put right.
  return config_.policy == Policy::random ? Policy::round_robin : Policy::random;
}

/// The guard that was asked for, or the first that can be had.
Result<ipvs::Guard::Opened> IpvsDriver::open_guard() {
  std::string passed_over;
  if (config_.guard != "iptables") {
    guard_ = ipvs::make_nft_guard();
    auto opened = guard_->open(layout_, config_.check_only);
    if (opened) return opened;
    detail_ = guard_->detail();
    const bool told = opened.error() == Errc::not_permitted || netlink::is_passing(opened.error());
    if (config_.guard == "nft" || told) return opened;
    passed_over = opened.error().message();
  }
  guard_ = ipvs::make_iptables_guard(layout_.helper);
  auto opened = guard_->open(layout_, config_.check_only);
  if (opened) return opened;
  detail_ = guard_->detail();
  if (!passed_over.empty()) detail_ += "; with nf_tables: " + passed_over;
  return opened;
}

Result<void> IpvsDriver::probe_ipvs() {
  for (const Family family : kFamilies) {
    if (family == Family::v6 && !config_.range_v6) continue;
    const auto done = ipvs_->probe(family, config_.scheduler);
    if (done) continue;
    detail_ = done.error() == Errc::no_scheduler ? "ip_vs_" + config_.scheduler
                                                 : "IPVS: " + done.error().message();
    const bool told = done.error().category() == error_category();
    if (told || netlink::is_passing(done.error())) return done.error();
    return Errc::missing_feature;
  }
  return {};
}

Result<Capabilities> IpvsDriver::open(const DriverConfig& config) {
  config_ = config;
  layout_ = {.table = ipvs::guard_table(config.table),
             .helper = layout_.helper,
             .range_v4 = config.range_v4,
             .range_v6 = config.range_v6,
             .accepts = config.forward_accept};
  auto routes = netlink::Socket::open(NETLINK_ROUTE);
  if (!routes) return routes.error();
  routes_.emplace(std::move(*routes));
  auto link = ipvs::Link::open();
  if (!link) return link.error();
  ipvs_.emplace(std::move(*link));
  // Before the guard, whose sets and rules would stay.
  if (const auto able = probe_ipvs(); !able) return able.error();
  const auto set = config.check_only ? ipvs::check_sysctls(detail_) : ipvs::set_sysctls(detail_);
  if (!set) return set.error();
  if (!config.check_only) {
    const auto done = ipvs_->raise_timeouts(kTcpSeconds, kServerClosedSeconds);
    if (!done) return done.error();
  }
  auto around = open_guard();
  if (!around) return around.error();
  auto opened = Monitor::open(
      layout_.table,
      {.nft = guard_->port(), .worker_nft = guard_->port(), .routes = routes_->port()},
      routes::kIpvs);
  if (!opened) return opened.error();
  monitor_.emplace(std::move(*opened));
  if (!config.check_only) guard_->watch(*monitor_);
  if (around->ejection_missing.empty() && !config.check_only) {
    auto watch = UnansweredWatch::open();
    if (watch) {
      unanswered_.emplace(std::move(*watch));
    } else if (netlink::is_passing(watch.error())) {
      return watch.error();
    } else {
      around->ejection_missing = watch.error().message();
    }
  }
  return Capabilities{.driver = "ipvs",
                      .syn_failover = false,
                      .syn_failover_missing =
                          "IPVS cannot move a connection to another backend after its first packet",
                      .ejection_missing = around->ejection_missing,
                      .passed_over = {},
                      .guard = std::string{guard_->name()},
                      .dropping = around->dropping};
}

Result<KernelState> IpvsDriver::read() {
  auto known = ipvs::read_kernel(layout_, guard_.get());
  if (!known) return known.error();
  KernelState state;
  if (known->tables > 0 || !known->services.empty() || !known->routes.empty()) {
    const bool whole = known->tables == static_cast<int>(kFamilies.size()) && known->intact;
    state.schema = whole ? KernelState::Schema::current : KernelState::Schema::other;
  }
  if (state.schema == KernelState::Schema::current) {
    for (const auto& [vip, kept] : known->services) {
      Applied applied = applied_of(kept.weights, policy_of(kept.scheduler), kept.affinity_seconds);
      if (!applied.empty()) state.vips.emplace_hint(state.vips.end(), vip, std::move(applied));
    }
    for (const Vip& vip : known->sets.refused) state.vips[vip].refuses = true;
    state.hairpin = known->sets.hairpin;
    state.backend_connections = std::move(known->connections);
    merge_final_counts(state);
  }
  state.own = std::make_shared<Known>(std::move(*known));
  return state;
}

void IpvsDriver::adopt(const KernelState& state) {
  shadow_ = state.vips;
  auto* known = dynamic_cast<Known*>(state.own.get());
  known_ = known != nullptr ? std::move(*known) : Known{};
  guard_->adopt(known_.sets);
  // What drains without our knowing since when does so from now on.
  std::map<std::pair<Vip, Endpoint>, TimePoint> drains;
  for (const auto& [vip, kept] : known_.services) {
    for (const auto& [backend, weight] : kept.weights) {
      if (weight > 0) continue;
      const auto since = drains_.find({vip, backend});
      drains[{vip, backend}] =
          since != drains_.end() ? since->second : Clock::now() + config_.drain;
    }
  }
  drains_ = std::move(drains);
}

RouteSources IpvsDriver::find_sources() {
  found_ = routes::find_sources(*routes_, found_);
  if (!config_.range_v4) found_.v4.reset();
  if (!config_.range_v6) found_.v6.reset();
  return found_;
}

/// By whoever was around IPVS before: another `lb.guard`, or another kernel.
Result<std::size_t> IpvsDriver::retire_others() {
  if (!other_guard_) return std::size_t{0};
  const auto removed = ipvs::remove_guards(layout_, guard_->name());
  if (!removed) return removed.error();
  other_guard_ = false;
  return removed->size();
}

/// Nobody is to put back what goes.
Result<std::vector<std::string>> IpvsDriver::cleanup() {
  if (guard_) guard_->stop_repairs();
  return ipvs::cleanup(layout_);
}

std::optional<Result<ForwardOutcome>> IpvsDriver::keep_own_forward(
    const forward::Acceptance& acceptance) {
  return guard_->keep_forward(acceptance);
}

std::unique_ptr<Driver> make_ipvs_driver(const std::string& table, const std::string& helper) {
  return std::make_unique<IpvsDriver>(table, helper);
}

}  // namespace muster::lb
