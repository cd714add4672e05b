#pragma once

#include "lb/io/kernel/monitor.hpp"
#include "lb/io/kernel/routes.hpp"
#include "lb/io/nft/address_vips.hpp"
#include "lb/io/nft/shared_state.hpp"

namespace muster::lb {

/// Maintains the nft driver's routes and its set of bridges, on the writer's thread. The public
/// functions implement those of Driver.
class NftRoutePublisher {
 public:
  NftRoutePublisher(const NftSharedState& shared, netlink::Socket socket);

  void adopt(const KernelState& state);
  /// Follows the VIPs outside the range, which need routes on a host without a default route.
  void track_vips(const Transaction& transaction);
  Result<std::size_t> publish(const RouteSources& sources, netlink::Socket& nft, Monitor& monitor);
  bool is_outdated() const { return is_outdated_; }
  netlink::Socket& socket() { return socket_; }

 private:
  Result<void> add_fallback_routes(const IpAddress& source, const routes::Uplink& uplink,
                                   std::vector<routes::Route>& wanted, WatchedRoutes& watched);

  const NftSharedState* shared_;
  netlink::Socket socket_;
  std::map<Family, nft::AddressVips> address_vips_;
  std::set<Family> without_default_route_;  // as of the last publish()
  bool is_outdated_ = false;
};

}  // namespace muster::lb
