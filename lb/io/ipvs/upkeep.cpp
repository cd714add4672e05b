// The part of the ipvs driver that comes after a transaction and with each comparison: routes, and
// taking away what has drained.

#include <algorithm>
#include <array>
#include <iterator>
#include <utility>

#include <linux/rtnetlink.h>

#include "lb/core/kinds.hpp"
#include "lb/io/ipvs/driver_impl.hpp"

namespace muster::lb {
namespace {

using ipvs::Edits;
using Kind = ipvs::Change::Kind;

/// `lo` takes 65,536 octets at a time. IPVS, which comes after it, gives larger ones than the
/// network does back to the socket: the first large udp datagram to each Vip would be lost. By IPv6
/// all are: __mtu_check_toobig_v6() sees them before they are cut.
constexpr std::uint32_t kNetworkMtu = 1'500;

}  // namespace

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
