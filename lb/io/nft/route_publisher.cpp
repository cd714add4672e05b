#include "lb/io/nft/route_publisher.hpp"

#include <linux/rtnetlink.h>

#include "lb/core/kinds.hpp"
#include "lb/io/kernel/route_table.hpp"
#include "lb/io/nft/link.hpp"

namespace muster::lb {

NftRoutePublisher::NftRoutePublisher(const NftSharedState& shared, netlink::Socket socket)
    : shared_{&shared}, socket_{std::move(socket)} {
  for (const Family family : kFamilies) {
    if (const auto& range = shared.config.range(family))
      address_vips_.emplace(family, nft::AddressVips{*range});
  }
}

void NftRoutePublisher::adopt(const KernelState& state) {
  for (auto& [family, vips] : address_vips_) vips.reset(state.vips);
}

void NftRoutePublisher::track_vips(const Transaction& transaction) {
  for (auto& [family, vips] : address_vips_) {
    if (transaction.reset) vips.reset({});
    const bool changed = vips.apply(transaction.commands);
    if (changed && without_default_route_.contains(family)) is_outdated_ = true;
  }
}

Result<void> NftRoutePublisher::add_fallback_routes(const IpAddress& source,
                                                    const routes::Uplink& uplink,
                                                    std::vector<routes::Route>& wanted,
                                                    WatchedRoutes& watched) {
  if (routes::has_default_route(socket_, source.family())) return {};
  without_default_route_.insert(source.family());
  const std::set<IpAddress> addresses = address_vips_.at(source.family()).addresses();
  watched.addresses.insert(addresses.begin(), addresses.end());
  const auto fallback = routes::fallback_routes(socket_, addresses, source, uplink);
  if (!fallback) return fallback.error();
  wanted.insert(wanted.end(), fallback->begin(), fallback->end());
  return {};
}

Result<std::size_t> NftRoutePublisher::publish(const RouteSources& sources, netlink::Socket& nft,
                                               Monitor& monitor) {
  is_outdated_ = false;
  without_default_route_.clear();
  WatchedRoutes watched;
  routes::Tally tally;
  std::vector<routes::Route> wanted;
  std::set<std::uint32_t> uplinks;
  for (const auto& [family, source] :
       {std::pair{Family::v4, sources.v4}, std::pair{Family::v6, sources.v6}}) {
    if (!source || !shared_->config.range(family)) continue;
    const routes::Uplink uplink = routes::find_uplink(socket_, *source);
    uplinks.insert({uplink.interface, uplink.tunnel});
    watched.ranges.push_back(*shared_->config.range(family));
    const auto added = add_fallback_routes(*source, uplink, wanted, watched);
    if (!added) return added.error();
    routes::Route route{.destination = *shared_->config.range(family),
                        .source = *source,
                        .table = RT_TABLE_MAIN,
                        .interface = routes::kLoopback,
                        .mtu = uplink.mtu,
                        .advmss = routes::segment_size(uplink, family)};
    wanted.push_back(route);
    const auto taken = routes::taken_by_others(socket_, *shared_->config.range(family));
    if (!taken) return taken.error();
    route.table = RT_TABLE_LOCAL;
    for (const Prefix& destination : *taken) {
      route.destination = destination;
      wanted.push_back(route);
    }
  }
  monitor.watch_uplinks(std::move(uplinks));
  monitor.watch_routes(std::move(watched));
  tally.add(routes::put(socket_, routes::kNft, wanted));
  for (const Family family : kFamilies) {
    const auto add_hook = [&](netlink::Writer& out) {
      return nft::write_missing_rules(out, nft, shared_->schema_of(family), {.masquerade = true});
    };
    tally.add(nft::publish_bridges(nft, socket_, family, shared_->config.table, {},
                                   !shared_->is_host, add_hook));
  }
  return tally.result();
}

}  // namespace muster::lb
