#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/steady_timer.hpp>

#include "base/io/netlink.hpp"
#include "network/core/path_selector.hpp"
#include "network/io/direct/route_probe.hpp"

namespace muster::network {

/// The interface that has the node's address.
struct Uplink {
  std::string name;
  std::uint32_t index = 0;
  Mac mac{};
  std::optional<IpAddress> address6 = {};  // link-local only if it has no other
  friend bool operator==(const Uplink&, const Uplink&) = default;
};
std::optional<Uplink> find_uplink(const IpAddress& node);

/// Looks up the next hops to other nodes and sends the probes that PathSelector schedules. The
/// routes reach the kernel through the tunnel's plan. Control thread only.
class DirectRouter {
 public:
  struct Peer {
    DirectOffer offer;
    std::vector<TunnelRoute> tunnel_routes;
    friend bool operator==(const Peer&, const Peer&) = default;
  };
  struct Local {
    DirectOffer offer;
    std::uint32_t uplink = 0;
    std::uint32_t tunnel_mtu = 0;
    friend bool operator==(const Local&, const Local&) = default;
  };

  /// Calls `on_change` when routes() or a reason() changes.
  DirectRouter(const boost::asio::any_io_executor& control, std::function<void()> on_change)
      : timer_{control}, on_change_{std::move(on_change)} {}

  /// Sets the nodes that accept direct traffic. The router is idle while there are none.
  void set_peers(const Local& local, std::map<IpAddress, Peer> peers);

  std::vector<TunnelRoute> routes() const { return selector_.routes(); }
  std::uint64_t fallbacks() const noexcept { return selector_.fallbacks(); }
  /// Returns nothing if the node is not a peer.
  std::optional<PathReason> reason(const IpAddress& node) const;
  /// Explains a peer's reason(), with the route that failed and the likely cause.
  std::string describe_path(const IpAddress& node) const;

 private:
  struct Pending {
    PathSelector::Probe probe;
    RouteProbe socket;
    TimePoint deadline;
  };

  UnderlayRoute look_up(const IpAddress& address);
  bool resolve(const IpAddress& node, const Peer& peer);
  void schedule_tick();
  void tick();
  bool collect_responses(TimePoint now);

  boost::asio::steady_timer timer_;
  std::function<void()> on_change_;
  bool tick_scheduled_ = false;
  std::optional<netlink::Socket> socket_;
  Local local_;
  std::map<IpAddress, Peer> peers_;
  std::map<IpAddress, PathReason> obstacles_;  // of peers that have no next hop
  std::optional<IpAddress> last_resolved_;
  PathSelector selector_;
  std::vector<Pending> pending_;
};

}  // namespace muster::network
