#include "lb/io/ipvs/driver.hpp"

#include <algorithm>
#include <cerrno>
#include <cstddef>
#include <iterator>
#include <map>
#include <mutex>
#include <optional>
#include <random>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include <linux/netfilter/nf_tables.h>
#include <linux/rtnetlink.h>

#include "base/assert.hpp"
#include "base/io/netlink.hpp"
#include "base/rng.hpp"
#include "lb/core/kinds.hpp"
#include "lb/io/ipvs/cleanup.hpp"
#include "lb/io/ipvs/guards.hpp"
#include "lb/io/ipvs/kernel.hpp"
#include "lb/io/ipvs/messages.hpp"
#include "lb/io/ipvs/plan.hpp"
#include "lb/io/kernel/conntrack.hpp"
#include "lb/io/kernel/driver.hpp"
#include "lb/io/kernel/monitor.hpp"
#include "lb/io/kernel/routes.hpp"
#include "lb/io/kernel/unanswered.hpp"
#include "lb/io/nft/link.hpp"

namespace muster::lb {

/// Driver `ipvs`, with a guard around IPVS: docs/adr/011-ipvs-and-its-guard.md.
class IpvsDriver final : public Driver {
 public:
  IpvsDriver(const std::string& table, const std::string& helper) {
    layout_.table = ipvs::guard_table(table);
    layout_.helper = helper;
  }

  Result<Capabilities> open(const DriverConfig& config) override;
  Result<KernelState> read() override;
  PolicyChoice choose_policy(Policy requested, bool is_split) const override;
  std::optional<OpenCounts> read_open_connections(const Vip& vip) override;
  void adopt(const KernelState& state) override;
  Result<void> apply(const Transaction& transaction) override;
  Result<std::size_t> publish_routes(const RouteSources& sources) override;
  RouteSources find_sources() override;
  Result<std::size_t> flush_udp(const StaleJudge& judge) override { return flush_stale_udp(judge); }
  int unanswered_fd() const noexcept override { return unanswered_ ? unanswered_->fd() : -1; }
  std::vector<Unanswered> take_unanswered() override {
    return unanswered_ ? unanswered_->drain() : std::vector<Unanswered>{};
  }
  int monitor_fd() const noexcept override { return monitor_ ? monitor_->fd() : -1; }
  ForeignChanges drain_monitor() override {
    const ForeignChanges changes = monitor_ ? monitor_->drain() : ForeignChanges{};
    if (changes.own_state) has_unconfirmed_change_ = changes.is_unconfirmed;
    return changes;
  }
  std::optional<Result<ForwardOutcome>> keep_own_forward(
      const forward::Acceptance& acceptance) override;
  Result<std::size_t> retire_others() override;
  Result<std::size_t> present() override { return ipvs::present(layout_); }
  Result<std::size_t> held_connections() override { return ipvs::held_connections(layout_); }
  Result<std::vector<std::string>> cleanup() override;
  std::string detail() const override { return detail_; }

 private:
  std::string_view scheduler_of(Policy policy) const {
    return ipvs::scheduler_for(policy, config_.scheduler);
  }
  Policy policy_of(std::string_view scheduler) const;
  bool outside_range(const IpAddress& address) const;
  routes::Route route_to(const Prefix& destination, const IpAddress& source) const;
  std::optional<IpAddress> source_of(Family family) const {
    return family == Family::v4 ? sources_.v4 : sources_.v6;
  }

  Result<ipvs::Guard::Opened> open_guard();
  Result<void> probe_ipvs();
  Result<ipvs::Wish> fit(const Transaction& transaction) const;
  Result<void> write_guard(bool reset, const ipvs::Edits& edits);
  ipvs::Edits before(const ipvs::Wish& wish, bool reset) const;
  ipvs::Edits after(const ipvs::Wish& wish) const;
  Result<void> balance(const ipvs::Wish& wish, bool reset);
  Result<void> commit(std::vector<ipvs::Change> changes);
  void save_final_counts(const std::vector<ipvs::Change>& changes);
  void merge_final_counts(KernelState& state);
  void note_drains(const std::vector<ipvs::Change>& changes);
  Result<void> route_addresses(const std::vector<IpAddress>& addresses);
  bool is_claimed(const ipvs::Kept& kept) const;
  Result<void> mend_claims();
  bool is_due(const Vip& vip, const Endpoint& backend, TimePoint now);
  Result<std::size_t> sweep();
  std::set<IpAddress> addresses_wanted() const;

  DriverConfig config_;
  ipvs::Layout layout_;
  std::optional<ipvs::Link> ipvs_;
  std::optional<netlink::Socket> routes_;
  std::optional<Monitor> monitor_;
  bool has_unconfirmed_change_ = false;
  std::unique_ptr<ipvs::Guard> guard_;
  bool other_guard_ = true;  // may be there; the worker's
  std::optional<UnansweredWatch> unanswered_;
  std::string detail_;
  RouteSources found_;    // by find_sources()
  RouteSources sources_;  // as publish_routes() was told
  std::map<Family, routes::Uplink> uplinks_;
  Rng order_{std::random_device{}()};  // of backends that join together: this node's own

  AppliedTable shadow_;  // what apply() was asked for, as the caller numbers slots
  ipvs::Known known_;    // what that has become in the kernel
  /// Until when a backend of weight 0 may keep its connections.
  std::map<std::pair<Vip, Endpoint>, TimePoint> drains_;

  std::mutex final_counts_mutex_;
  /// Counters of the backends that were removed since the last read().
  std::map<std::pair<Vip, Endpoint>, std::uint64_t> final_counts_;
};

namespace {

using ipvs::Edits;
using ipvs::Known;
using ipvs::Wish;
using Kind = ipvs::Change::Kind;

/// Keepalives come after 7,200 s (tcp_keepalive_time): connections that send them stay.
constexpr std::uint32_t kTcpSeconds = 7500;
/// As conntrack has it for Vips. Where it is the client that has closed its end IPVS gives the
/// server 60 s, which nothing changes.
constexpr std::uint32_t kServerClosedSeconds = 3600;

/// `lo` takes 65,536 octets at a time. IPVS, which comes after it, gives larger ones than the
/// network does back to the socket: the first large udp datagram to each Vip would be lost. By IPv6
/// all are: __mtu_check_toobig_v6() sees them before they are cut.
constexpr std::uint32_t kNetworkMtu = 1'500;

}  // namespace

Policy IpvsDriver::policy_of(std::string_view scheduler) const {
  for (const Policy policy :
       {Policy::random, Policy::round_robin, Policy::source_hash, Policy::least_connections}) {
    if (scheduler == scheduler_of(policy)) return policy;
  }
  // None of ours: whatever is wanted differs from what no selector of ours has, and is put right.
  return config_.policy == Policy::round_robin ? Policy::random : Policy::round_robin;
}

/// Returns the policy that read() reports for the needed scheduler. The weights of `wlc` divide the
/// open connections instead of the new ones, so a canary needs `wrr`.
PolicyChoice IpvsDriver::choose_policy(Policy requested, bool is_split) const {
  if (!is_split || requested == Policy::source_hash) return {policy_of(scheduler_of(requested))};
  return {policy_of("wrr"),
          requested == Policy::round_robin ? "" : "IPVS needs its wrr scheduler for a canary"};
}

std::optional<OpenCounts> IpvsDriver::read_open_connections(const Vip& vip) {
  if (!ipvs_) return std::nullopt;
  const auto destinations = ipvs_->destinations(vip);
  if (!destinations) return std::nullopt;
  OpenCounts counts;
  for (const ipvs::Destination& one : *destinations) counts.emplace(one.endpoint, one.active);
  return counts;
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
    detail_ = done.error() == Errc::no_scheduler ? ipvs::scheduler_fix(config_.scheduler)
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
      {.nft = guard_->port(), .worker_nft = guard_->reader_port(), .routes = routes_->port()},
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
  // The subscription stays, so that detection resumes as soon as the operator enables the events.
  if (!around->can_request_events && are_conntrack_events_off()) {
    around->ejection_missing =
        "net.netfilter.nf_conntrack_events is 0, but the iptables guard needs it to be 1";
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
  KernelState state{.repaired_tables = known->repaired_tables};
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
  // KernelState omits these two sets, so the caller cannot confirm a change to them.
  if (std::exchange(has_unconfirmed_change_, false) && known != nullptr &&
      state.schema == KernelState::Schema::current &&
      (known->sets.vips != known_.sets.vips || known->sets.addresses != known_.sets.addresses)) {
    monitor_->report_change();
  }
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

// ---- transactions ------------------------------------------------------------------------------

/// The commands' outcome, or the first that does not fit what is there.
Result<Wish> IpvsDriver::fit(const Transaction& transaction) const {
  Wish wish;
  std::set<IpAddress> hairpin = transaction.reset ? std::set<IpAddress>{} : known_.sets.hairpin;
  AppliedTable next;
  for (const Command& command : transaction.commands) {
    bool fits = true;
    if (const auto* put = std::get_if<PutHairpin>(&command)) {
      fits = hairpin.insert(put->address).second;
      wish.hairpin.push_back(command);
    } else if (const auto* drop = std::get_if<DropHairpin>(&command)) {
      fits = hairpin.erase(drop->address) == 1;
      wish.hairpin.push_back(command);
    } else {
      const Vip vip = std::visit(
          [](const auto& c) -> Vip {
            if constexpr (requires { c.vip; }) return c.vip;
            MUSTER_ASSERT(false);
          },
          command);
      if (wish.vips.try_emplace(vip).second && !transaction.reset) {
        const auto found = shadow_.find(vip);
        if (found != shadow_.end()) next.insert(*found);
      }
      fits = lb::apply(command, next);
    }
    if (!fits) return netlink::errno_code(ENOENT);
  }
  for (auto& [vip, applied] : wish.vips) {
    const auto found = next.find(vip);
    if (found != next.end()) applied = std::move(found->second);
    if (applied.selector && known_.foreign.contains(vip)) return netlink::errno_code(EEXIST);
  }
  return wish;
}

Result<void> IpvsDriver::write_guard(bool reset, const Edits& edits) {
  if (!reset && edits.empty()) return {};
  const auto done = guard_->write(reset, edits, known_.sets);
  detail_ = guard_->detail();
  if (!done) return done;
  if (reset) {
    known_.sets = {};
    known_.tables = static_cast<int>(kFamilies.size());
  }
  ipvs::carry_out(edits, known_.sets);
  return done;
}

/// What the guard must know before IPVS does: that a service is ours, or that it takes nothing new
/// any more; and what is refused from now on, so that no connection slips through to whoever has
/// the address outside.
Edits IpvsDriver::before(const Wish& wish, bool reset) const {
  const ipvs::GuardSets none;
  const ipvs::GuardSets& there = reset ? none : known_.sets;
  std::set<Vip> vips;
  std::set<IpAddress> addresses;
  const auto claim = [&](const Vip& vip, bool in_set) {
    if (in_set && !there.vips.contains(vip)) vips.insert(vip);
    const IpAddress& address = vip.endpoint.address;
    if (outside_range(address) && !there.addresses.contains(address)) addresses.insert(address);
  };
  Edits edits;
  if (reset) {
    for (const auto& [vip, kept] : known_.services) claim(vip, is_claimed(kept));
  }
  for (const auto& [vip, applied] : wish.vips) {
    if (applied.selector) claim(vip, !guard_->vips_set_admits());
    if (!applied.selector && guard_->vips_set_admits()) {
      vips.erase(vip);
      if (there.vips.contains(vip)) edits.vips.removed.push_back(vip);
    }
    if (!applied.refuses || there.refused.contains(vip)) continue;
    edits.refused.added.push_back(vip);
    const IpAddress& address = vip.endpoint.address;
    if (outside_range(address) && !there.addresses.contains(address)) addresses.insert(address);
  }
  edits.vips.added.assign(vips.begin(), vips.end());
  edits.addresses_added.assign(addresses.begin(), addresses.end());
  edits.hairpin = wish.hairpin;
  return edits;
}

Edits IpvsDriver::after(const Wish& wish) const {
  Edits edits;
  for (const auto& [vip, applied] : wish.vips) {
    if (!applied.refuses && known_.sets.refused.contains(vip)) edits.refused.removed.push_back(vip);
    if (!applied.selector || known_.sets.vips.contains(vip)) continue;
    edits.vips.added.push_back(vip);  // where it says who is let in
  }
  return edits;
}

/// A TCP backend drains until a read has seen it idle, but a UDP backend is removed immediately.
void IpvsDriver::save_final_counts(const std::vector<ipvs::Change>& changes) {
  std::map<Vip, std::set<Endpoint>> dropped;
  for (const ipvs::Change& change : changes) {
    if (change.kind == Kind::drop_backend) dropped[change.vip].insert(*change.backend);
  }
  for (const auto& [vip, backends] : dropped) {
    const auto destinations = ipvs_->destinations(vip);
    if (!destinations) continue;  // the update matters more than the counters
    const std::scoped_lock lock{final_counts_mutex_};
    for (const ipvs::Destination& destination : *destinations) {
      if (destination.connections == 0 || !backends.contains(destination.endpoint)) continue;
      final_counts_[{vip, destination.endpoint}] = destination.connections;
    }
  }
}

/// Reports removed backends in one more read. They are not passed to take_removed_counts(), because
/// IPVS resumes the counter of a backend that returns.
void IpvsDriver::merge_final_counts(KernelState& state) {
  const std::scoped_lock lock{final_counts_mutex_};
  for (const auto& [key, connections] : std::exchange(final_counts_, {})) {
    std::uint64_t& count = state.backend_connections[key.first][key.second];
    count = std::max(count, connections);
  }
}

void IpvsDriver::note_drains(const std::vector<ipvs::Change>& changes) {
  for (const ipvs::Change& change : changes) {
    if (change.kind == Kind::put_service || change.kind == Kind::set_service) {
      ipvs::Kept& kept = known_.services[change.vip];
      kept.scheduler = change.scheduler;
      kept.affinity_seconds = change.affinity_seconds;
      continue;
    }
    const std::pair key{change.vip, *change.backend};
    Weights& weights = known_.services[change.vip].weights;
    known_.idle.erase(key);
    drains_.erase(key);
    if (change.kind == Kind::drop_backend) {
      weights.erase(*change.backend);
      continue;
    }
    weights[*change.backend] = change.weight;
    if (change.weight == 0) drains_[key] = Clock::now() + config_.drain;
  }
}

/// While the kernel changes a service's scheduler, it refuses new connections for an RCU grace
/// period. The guard drops their SYNs instead, so that the clients retransmit them.
Result<void> IpvsDriver::commit(std::vector<ipvs::Change> changes) {
  const auto needs_pause = [](const ipvs::Change& change) {
    return change.kind == Kind::set_service && change.vip.protocol == Protocol::tcp;
  };
  for (const ipvs::Change& change : changes) {
    if (!needs_pause(change)) continue;
    // The update matters more than the pause, and a pause that stays expires.
    (void)guard_->set_paused(change.vip, true);
    const auto done = ipvs_->commit({change});
    (void)guard_->set_paused(change.vip, false);
    if (!done) return done;
  }
  std::erase_if(changes, needs_pause);
  return ipvs_->commit(changes);
}

Result<void> IpvsDriver::balance(const Wish& wish, bool reset) {
  std::vector<ipvs::Change> changes;
  const auto plan = [&](const Vip& vip, const Applied& applied) {
    const auto kept = known_.services.find(vip);
    const Selector selector =
        applied.selector.value_or(Selector{config_.policy, 0, 0});  // matters if there are weights
    // By hash all nodes shall choose alike.
    const std::uint64_t order = selector.policy == Policy::source_hash ? 0 : order_.next();
    ipvs::plan_changes(vip, {scheduler_of(selector.policy), selector.affinity_seconds, order},
                       kept != known_.services.end() ? &kept->second : nullptr, weights_of(applied),
                       changes);
  };
  for (const auto& [vip, applied] : wish.vips) plan(vip, applied);
  // A reset says all there is to be; but one that says nothing only clears the ground for what
  // follows, and whoever is served meanwhile stays served.
  if (reset && !wish.vips.empty()) {
    for (const auto& [vip, kept] : known_.services) {
      if (!wish.vips.contains(vip)) plan(vip, Applied{});
    }
  }
  if (changes.empty()) return {};
  save_final_counts(changes);
  const auto done = commit(changes);
  if (!done) {
    detail_ = ipvs_->detail();
    return done;
  }
  note_drains(changes);
  return {};
}

Result<void> IpvsDriver::apply(const Transaction& transaction) {
  MUSTER_ASSERT(ipvs_);
  if (!transaction.reset && transaction.commands.empty()) return {};
  if (transaction.reset) {
    // What was adopted says nothing about a table that is not ours.
    auto now = ipvs::read_kernel(layout_, guard_.get());
    if (!now) return now.error();
    known_ = std::move(*now);
    shadow_.clear();
  }
  const auto wish = fit(transaction);
  if (!wish) return wish.error();
  // nf_tables refuses by itself where there is no table.
  if (!transaction.reset && known_.tables == 0) return netlink::errno_code(ENOENT);
  const Edits first = before(*wish, transaction.reset);
  if (const auto done = write_guard(transaction.reset, first); !done) return done;
  if (const auto done = balance(*wish, transaction.reset); !done) return done;
  if (const auto done = route_addresses(first.addresses_added); !done) return done;
  if (const auto done = write_guard(false, after(*wish)); !done) return done;
  for (const auto& [vip, applied] : wish->vips) {
    if (applied.empty()) {
      shadow_.erase(vip);
    } else {
      shadow_.insert_or_assign(vip, applied);
    }
  }
  return {};
}

// ---- after transactions and comparisons: routes, and removing what has drained -----------------

bool IpvsDriver::outside_range(const IpAddress& address) const {
  const auto& range = layout_.range(address.family());
  return !range || !range->contains(address);
}

routes::Route IpvsDriver::route_to(const Prefix& destination, const IpAddress& source) const {
  const auto found = uplinks_.find(source.family());
  const routes::Uplink uplink = found == uplinks_.end() ? routes::Uplink{} : found->second;
  return {.destination = destination,
          .source = source,
          .table = RT_TABLE_LOCAL,
          .interface = routes::kLoopback,
          .mtu = uplink.mtu == 0 ? kNetworkMtu : std::min(uplink.mtu, kNetworkMtu),
          .advmss = routes::segment_size(uplink, source.family()),
          .local = true};
}

/// Only once publish_routes() has said from which address; it catches up with those before.
Result<void> IpvsDriver::route_addresses(const std::vector<IpAddress>& addresses) {
  for (const IpAddress& address : addresses) {
    const auto source = source_of(address.family());
    if (!source) continue;
    const Prefix all{address, static_cast<std::uint8_t>(address.octets().size() * 8)};
    const auto done =
        routes::change(*routes_, routes::kIpvs, route_to(all, *source), routes::Action::add);
    if (!done) return done.error();
  }
  return {};
}

std::set<IpAddress> IpvsDriver::addresses_wanted() const {
  std::set<IpAddress> wanted;
  const auto want = [&](const Vip& vip) {
    if (outside_range(vip.endpoint.address)) wanted.insert(vip.endpoint.address);
  };
  for (const auto& [vip, kept] : known_.services) want(vip);
  for (const Vip& vip : known_.sets.refused) want(vip);
  return wanted;
}

/// Whether the guard's set `vips` is to hold the Vip of a service of ours.
bool IpvsDriver::is_claimed(const ipvs::Kept& kept) const {
  return !guard_->vips_set_admits() || std::any_of(kept.weights.begin(), kept.weights.end(),
                                                   [](const auto& one) { return one.second > 0; });
}

/// That set is as it has to be.
Result<void> IpvsDriver::mend_claims() {
  Edits edits;
  for (const auto& [vip, kept] : known_.services) {
    if (is_claimed(kept) && !known_.sets.vips.contains(vip)) edits.vips.added.push_back(vip);
  }
  for (const Vip& vip : known_.sets.vips) {
    const auto kept = known_.services.find(vip);
    if (kept == known_.services.end() || !is_claimed(kept->second)) {
      edits.vips.removed.push_back(vip);
    }
  }
  return write_guard(false, edits);
}

/// Whether the connections of a backend without weight have had their time, which begins when it is
/// declared no more: till then it has not left.
bool IpvsDriver::is_due(const Vip& vip, const Endpoint& backend, TimePoint now) {
  if (config_.is_declared && config_.is_declared(vip, backend)) {
    drains_[{vip, backend}] = now + config_.drain;
    return false;
  }
  const auto drain = drains_.find({vip, backend});
  return drain == drains_.end() || drain->second <= now;
}

/// Takes away backends that have drained, services without any, and what was there for their sake.
Result<std::size_t> IpvsDriver::sweep() {
  std::vector<ipvs::Change> changes;
  const TimePoint now = Clock::now();
  for (const auto& [vip, kept] : known_.services) {
    std::size_t left = kept.weights.size();
    for (const auto& [backend, weight] : kept.weights) {
      if (weight > 0) continue;
      if (!known_.idle.contains({vip, backend}) && !is_due(vip, backend, now)) continue;
      changes.push_back({.kind = Kind::drop_backend, .vip = vip, .backend = backend});
      --left;
    }
    if (left > 0) continue;
    changes.push_back({.kind = Kind::drop_service, .vip = vip});
  }
  if (!changes.empty()) {
    if (const auto done = ipvs_->commit(changes); !done) return done.error();
  }
  for (const ipvs::Change& change : changes) {
    if (change.kind == Kind::drop_service) {
      known_.services.erase(change.vip);
    } else {
      known_.services[change.vip].weights.erase(*change.backend);
      known_.idle.erase({change.vip, *change.backend});
      drains_.erase({change.vip, *change.backend});
    }
  }
  if (const auto done = mend_claims(); !done) return done.error();
  Edits addresses;
  const auto wanted = addresses_wanted();
  std::set_difference(known_.sets.addresses.begin(), known_.sets.addresses.end(), wanted.begin(),
                      wanted.end(), std::back_inserter(addresses.addresses_removed));
  std::set_difference(wanted.begin(), wanted.end(), known_.sets.addresses.begin(),
                      known_.sets.addresses.end(), std::back_inserter(addresses.addresses_added));
  for (const IpAddress& address : addresses.addresses_removed) {
    const Prefix all{address, static_cast<std::uint8_t>(address.octets().size() * 8)};
    const auto done =
        routes::change(*routes_, routes::kIpvs, route_to(all, address), routes::Action::remove);
    if (!done) return done.error();
  }
  if (const auto done = write_guard(false, addresses); !done) return done.error();
  return changes.size();
}

Result<std::size_t> IpvsDriver::publish_routes(const RouteSources& sources) {
  sources_ = sources;
  routes::Tally tally;
  tally.add(ipvs::set_sysctls(detail_));
  if (const auto swept = sweep(); !swept) tally.add(swept);  // what has drained is no repair
  std::vector<routes::Route> wanted;
  std::set<std::uint32_t> uplinks;
  WatchedRoutes watched;
  for (const Family family : kFamilies) {
    const auto& range = layout_.range(family);
    const auto source = source_of(family);
    if (!source) continue;
    uplinks_[family] = routes::find_uplink(*routes_, *source);
    uplinks.insert({uplinks_[family].interface, uplinks_[family].tunnel});
    if (!range) continue;
    watched.ranges.push_back(*range);
    wanted.push_back(route_to(*range, *source));
    const auto taken = routes::taken_by_others(*routes_, *range);
    if (!taken) return taken.error();
    for (const Prefix& destination : *taken) wanted.push_back(route_to(destination, *source));
  }
  monitor_->watch_uplinks(std::move(uplinks));
  monitor_->watch_routes(std::move(watched));
  for (const IpAddress& address : known_.sets.addresses) {
    const auto source = source_of(address.family());
    if (!source) continue;
    const auto length = static_cast<std::uint8_t>(address.octets().size() * 8);
    wanted.push_back(route_to({address, length}, *source));
  }
  tally.add(routes::put(*routes_, routes::kIpvs, wanted));
  const auto bridges = guard_->publish_bridges(*routes_);
  if (!bridges && !guard_->detail().empty()) detail_ = guard_->detail();
  tally.add(bridges);
  return tally.result();
}

}  // namespace muster::lb
