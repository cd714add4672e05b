#include <algorithm>
#include <cerrno>
#include <iterator>
#include <random>
#include <variant>

#include <linux/rtnetlink.h>

#include "base/assert.hpp"
#include "base/rng.hpp"
#include "lb/core/kinds.hpp"
#include "lb/io/ipvs/shared_state.hpp"
#include "lb/io/kernel/routes.hpp"

namespace muster::lb {
namespace {

using ipvs::Edits;
using ipvs::Known;
using ipvs::Wish;
using Kind = ipvs::Change::Kind;

/// With the MTU of `lo`, IPVS would reject the first large UDP datagram to each VIP. With IPv6 it
/// rejects all of them, because __mtu_check_toobig_v6() precedes fragmentation.
constexpr std::uint32_t kNetworkMtu = 1'500;

/// The control thread's part of the ipvs driver (docs/adr/011-ipvs-and-its-guard.md).
class IpvsWriter final : public Driver {
 public:
  IpvsWriter(std::shared_ptr<IpvsSharedState> shared, ipvs::Link link, netlink::Socket routes,
             Monitor monitor)
      : shared_{std::move(shared)},
        ipvs_{std::move(link)},
        routes_{std::move(routes)},
        monitor_{std::move(monitor)} {
    if (!shared_->config.check_only) shared_->guard->watch(monitor_);
  }
  ~IpvsWriter() override { shared_->guard->stop_repairs(); }  // they use `monitor_`

  PolicyChoice choose_policy(Policy requested, bool is_split) const override;
  bool needs_samples() const override { return false; }
  std::optional<OpenCounts> read_open_connections(const Vip& vip) override;
  void adopt(const KernelState& state) override;
  bool untouched() override { return false; }  // IPVS reports no changes
  Result<void> apply(const Transaction& transaction) override;
  RouteSources find_sources(const RouteSources& before) override {
    return routes::find_sources(routes_, before);
  }
  Result<std::size_t> publish_routes(const RouteSources& sources) override;
  bool routes_outdated() const override { return false; }  // apply() adds the routes that it needs
  int monitor_fd() const noexcept override { return monitor_.fd(); }
  ForeignChanges drain_monitor() override {
    const ForeignChanges changes = monitor_.drain();
    if (changes.own_state) has_unconfirmed_change_ = changes.is_unconfirmed;
    return changes;
  }
  std::string detail() const override { return detail_; }

 private:
  bool outside_range(const IpAddress& address) const;
  routes::Route route_to(const Prefix& destination, const IpAddress& source) const;
  std::optional<IpAddress> source_of(Family family) const {
    return family == Family::v4 ? sources_.v4 : sources_.v6;
  }

  Result<ipvs::Wish> fit(const Transaction& transaction) const;
  Result<void> write_guard(bool reset, const ipvs::Edits& edits);
  ipvs::Edits before(const ipvs::Wish& wish, bool reset) const;
  ipvs::Edits after(const ipvs::Wish& wish) const;
  Result<void> balance(const ipvs::Wish& wish, bool reset);
  Result<void> commit(std::vector<ipvs::Change> changes);
  void save_final_counts(const std::vector<ipvs::Change>& changes);
  void note_drains(const std::vector<ipvs::Change>& changes);
  Result<void> route_addresses(const std::vector<IpAddress>& addresses);
  bool is_claimed(const ipvs::Kept& kept) const;
  Result<void> mend_claims();
  bool is_due(const Vip& vip, const Endpoint& backend, TimePoint now);
  Result<std::size_t> sweep();
  std::set<IpAddress> addresses_wanted() const;

  std::shared_ptr<IpvsSharedState> shared_;
  ipvs::Link ipvs_;
  netlink::Socket routes_;
  Monitor monitor_;
  bool has_unconfirmed_change_ = false;
  std::string detail_;
  RouteSources sources_;  // of the last publish_routes()
  std::map<Family, routes::Uplink> uplinks_;
  Rng order_{std::random_device{}()};  // of backends that join together; differs per node

  AppliedTable shadow_;  // the applied commands, with the caller's slot numbers
  ipvs::Known known_;    // the resulting kernel state
  /// Until when a backend of weight 0 may keep its connections.
  std::map<std::pair<Vip, Endpoint>, TimePoint> drains_;
};

/// Returns the policy that read() reports for the needed scheduler. The weights of `wlc` divide the
/// open connections instead of the new ones, so a canary needs `wrr`.
PolicyChoice IpvsWriter::choose_policy(Policy requested, bool is_split) const {
  if (!is_split || requested == Policy::source_hash)
    return {shared_->policy_of(shared_->scheduler_of(requested))};
  return {shared_->policy_of("wrr"),
          requested == Policy::round_robin ? "" : "IPVS needs its wrr scheduler for a canary"};
}

std::optional<OpenCounts> IpvsWriter::read_open_connections(const Vip& vip) {
  const auto destinations = ipvs_.destinations(vip);
  if (!destinations) return std::nullopt;
  OpenCounts counts;
  for (const ipvs::Destination& one : *destinations) counts.emplace(one.endpoint, one.active);
  return counts;
}

void IpvsWriter::adopt(const KernelState& state) {
  shadow_ = state.vips;
  auto* known = dynamic_cast<Known*>(state.own.get());
  // KernelState omits these two sets, so the caller cannot confirm a change to them.
  if (std::exchange(has_unconfirmed_change_, false) && known != nullptr &&
      state.schema == KernelState::Schema::current &&
      (known->sets.vips != known_.sets.vips || known->sets.addresses != known_.sets.addresses)) {
    monitor_.report_change();
  }
  known_ = known != nullptr ? std::move(*known) : Known{};
  shared_->guard->adopt(known_.sets);
  // A draining backend without a known deadline gets the full period.
  std::map<std::pair<Vip, Endpoint>, TimePoint> drains;
  for (const auto& [vip, kept] : known_.services) {
    for (const auto& [backend, weight] : kept.weights) {
      if (weight > 0) continue;
      const auto since = drains_.find({vip, backend});
      drains[{vip, backend}] =
          since != drains_.end() ? since->second : Clock::now() + shared_->config.drain;
    }
  }
  drains_ = std::move(drains);
}

/// Returns the resulting state, or an error if a command does not fit the current state.
Result<Wish> IpvsWriter::fit(const Transaction& transaction) const {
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

Result<void> IpvsWriter::write_guard(bool reset, const Edits& edits) {
  if (!reset && edits.empty()) return {};
  const auto done = shared_->guard->write(reset, edits, known_.sets);
  detail_ = shared_->guard->detail();
  if (!done) return done;
  if (reset) {
    known_.sets = {};
    known_.tables = static_cast<int>(kFamilies.size());
  }
  ipvs::carry_out(edits, known_.sets);
  return done;
}

/// Returns the guard edits that must precede the IPVS changes: ownership, withdrawn admission and
/// new refusals. Otherwise, a connection could reach the real owner of a VIP's address.
Edits IpvsWriter::before(const Wish& wish, bool reset) const {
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
    if (applied.selector) claim(vip, !shared_->guard->vips_set_admits());
    if (!applied.selector && shared_->guard->vips_set_admits()) {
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

Edits IpvsWriter::after(const Wish& wish) const {
  Edits edits;
  for (const auto& [vip, applied] : wish.vips) {
    if (!applied.refuses && known_.sets.refused.contains(vip)) edits.refused.removed.push_back(vip);
    if (!applied.selector || known_.sets.vips.contains(vip)) continue;
    edits.vips.added.push_back(vip);  // for a guard whose set admits connections
  }
  return edits;
}

/// A TCP backend drains until a read has seen it idle, but a UDP backend is removed immediately.
void IpvsWriter::save_final_counts(const std::vector<ipvs::Change>& changes) {
  std::map<Vip, std::set<Endpoint>> dropped;
  for (const ipvs::Change& change : changes) {
    if (change.kind == Kind::drop_backend) dropped[change.vip].insert(*change.backend);
  }
  for (const auto& [vip, backends] : dropped) {
    const auto destinations = ipvs_.destinations(vip);
    if (!destinations) continue;  // the update matters more than the counters
    const std::scoped_lock lock{shared_->final_counts_mutex};
    for (const ipvs::Destination& destination : *destinations) {
      if (destination.connections == 0 || !backends.contains(destination.endpoint)) continue;
      shared_->final_counts[{vip, destination.endpoint}] = destination.connections;
    }
  }
}

void IpvsWriter::note_drains(const std::vector<ipvs::Change>& changes) {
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
    if (change.weight == 0) drains_[key] = Clock::now() + shared_->config.drain;
  }
}

/// While the kernel changes a service's scheduler, it refuses new connections for an RCU grace
/// period. The guard drops their SYNs instead, so that the clients retransmit them.
Result<void> IpvsWriter::commit(std::vector<ipvs::Change> changes) {
  const auto needs_pause = [](const ipvs::Change& change) {
    return change.kind == Kind::set_service && change.vip.protocol == Protocol::tcp;
  };
  for (const ipvs::Change& change : changes) {
    if (!needs_pause(change)) continue;
    // The update matters more than the pause, and a pause that stays expires.
    (void)shared_->guard->set_paused(change.vip, true);
    const auto done = ipvs_.commit({change});
    (void)shared_->guard->set_paused(change.vip, false);
    if (!done) return done;
  }
  std::erase_if(changes, needs_pause);
  return ipvs_.commit(changes);
}

Result<void> IpvsWriter::balance(const Wish& wish, bool reset) {
  std::vector<ipvs::Change> changes;
  const auto plan = [&](const Vip& vip, const Applied& applied) {
    const auto kept = known_.services.find(vip);
    const Selector selector = applied.selector.value_or(
        Selector{shared_->config.policy, 0, 0});  // matters if there are weights
    // With source_hash, all nodes must choose the same backend.
    const std::uint64_t order = selector.policy == Policy::source_hash ? 0 : order_.next();
    ipvs::plan_changes(
        vip, {shared_->scheduler_of(selector.policy), selector.affinity_seconds, order},
        kept != known_.services.end() ? &kept->second : nullptr, weights_of(applied), changes);
  };
  for (const auto& [vip, applied] : wish.vips) plan(vip, applied);
  // A reset lists all VIPs, unless it is empty. An empty one leaves the services in place.
  if (reset && !wish.vips.empty()) {
    for (const auto& [vip, kept] : known_.services) {
      if (!wish.vips.contains(vip)) plan(vip, Applied{});
    }
  }
  if (changes.empty()) return {};
  save_final_counts(changes);
  const auto done = commit(changes);
  if (!done) {
    detail_ = ipvs_.detail();
    return done;
  }
  note_drains(changes);
  return {};
}

Result<void> IpvsWriter::apply(const Transaction& transaction) {
  if (!transaction.reset && transaction.commands.empty()) return {};
  if (transaction.reset) {
    // The adopted state is unreliable if the table has another schema.
    auto now = ipvs::read_kernel(shared_->layout, shared_->guard.get());
    if (!now) return now.error();
    known_ = std::move(*now);
    shadow_.clear();
  }
  const auto wish = fit(transaction);
  if (!wish) return wish.error();
  // The nft driver returns the same error without a table.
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

bool IpvsWriter::outside_range(const IpAddress& address) const {
  const auto& range = shared_->layout.range(address.family());
  return !range || !range->contains(address);
}

routes::Route IpvsWriter::route_to(const Prefix& destination, const IpAddress& source) const {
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

/// Skips a family without a source address. publish_routes() adds its routes later.
Result<void> IpvsWriter::route_addresses(const std::vector<IpAddress>& addresses) {
  for (const IpAddress& address : addresses) {
    const auto source = source_of(address.family());
    if (!source) continue;
    const auto done = routes::change(
        routes_, routes::kIpvs, route_to(Prefix::whole(address), *source), routes::Action::add);
    if (!done) return done.error();
  }
  return {};
}

std::set<IpAddress> IpvsWriter::addresses_wanted() const {
  std::set<IpAddress> wanted;
  const auto want = [&](const Vip& vip) {
    if (outside_range(vip.endpoint.address)) wanted.insert(vip.endpoint.address);
  };
  for (const auto& [vip, kept] : known_.services) want(vip);
  for (const Vip& vip : known_.sets.refused) want(vip);
  return wanted;
}

/// Returns true if the guard's set `vips` must contain this service's VIP.
bool IpvsWriter::is_claimed(const ipvs::Kept& kept) const {
  return !shared_->guard->vips_set_admits() ||
         std::any_of(kept.weights.begin(), kept.weights.end(),
                     [](const auto& one) { return one.second > 0; });
}

/// Reconciles the guard's set `vips`.
Result<void> IpvsWriter::mend_claims() {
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

/// Returns true if the drain period has ended. It begins when the backend is no longer declared.
bool IpvsWriter::is_due(const Vip& vip, const Endpoint& backend, TimePoint now) {
  if (shared_->config.is_declared && shared_->config.is_declared(vip, backend)) {
    drains_[{vip, backend}] = now + shared_->config.drain;
    return false;
  }
  const auto drain = drains_.find({vip, backend});
  return drain == drains_.end() || drain->second <= now;
}

/// Removes drained backends, empty services, and their routes and guard elements.
Result<std::size_t> IpvsWriter::sweep() {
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
    if (const auto done = ipvs_.commit(changes); !done) return done.error();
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
    const auto done = routes::change(
        routes_, routes::kIpvs, route_to(Prefix::whole(address), address), routes::Action::remove);
    if (!done) return done.error();
  }
  if (const auto done = write_guard(false, addresses); !done) return done.error();
  return changes.size();
}

Result<std::size_t> IpvsWriter::publish_routes(const RouteSources& sources) {
  sources_ = sources;
  routes::Tally tally;
  tally.add(ipvs::set_sysctls(detail_));
  if (const auto swept = sweep(); !swept) tally.add(swept);  // not counted as repairs
  std::vector<routes::Route> wanted;
  std::set<std::uint32_t> uplinks;
  WatchedRoutes watched;
  for (const Family family : kFamilies) {
    const auto& range = shared_->layout.range(family);
    const auto source = source_of(family);
    if (!source) continue;
    uplinks_[family] = routes::find_uplink(routes_, *source);
    uplinks.insert({uplinks_[family].interface, uplinks_[family].tunnel});
    if (!range) continue;
    watched.ranges.push_back(*range);
    wanted.push_back(route_to(*range, *source));
    const auto taken = routes::taken_by_others(routes_, *range);
    if (!taken) return taken.error();
    for (const Prefix& destination : *taken) wanted.push_back(route_to(destination, *source));
  }
  monitor_.watch_uplinks(std::move(uplinks));
  monitor_.watch_routes(std::move(watched));
  for (const IpAddress& address : known_.sets.addresses) {
    const auto source = source_of(address.family());
    if (!source) continue;
    wanted.push_back(route_to(Prefix::whole(address), *source));
  }
  tally.add(routes::put(routes_, routes::kIpvs, wanted));
  const auto bridges = shared_->guard->publish_bridges(routes_);
  if (!bridges && !shared_->guard->detail().empty()) detail_ = shared_->guard->detail();
  tally.add(bridges);
  return tally.result();
}

}  // namespace

std::unique_ptr<Driver> make_ipvs_writer(std::shared_ptr<IpvsSharedState> shared, ipvs::Link link,
                                         netlink::Socket routes, Monitor monitor) {
  return std::make_unique<IpvsWriter>(std::move(shared), std::move(link), std::move(routes),
                                      std::move(monitor));
}

}  // namespace muster::lb
