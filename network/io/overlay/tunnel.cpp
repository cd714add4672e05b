#include "network/io/overlay/tunnel.hpp"

#include <algorithm>
#include <cerrno>
#include <iterator>
#include <map>
#include <net/if.h>
#include <set>

#include "base/io/vxlan/device.hpp"
#include "base/io/vxlan/next_hops.hpp"
#include "network/core/addresses.hpp"
#include "network/io/overlay/tunnel_messages.hpp"

namespace muster::network {
namespace {

using tunnel::Change;

/// Returns the elements of `one` that are not in `other`. Both must be sorted.
template <class T>
std::vector<T> difference(const std::vector<T>& one, const std::vector<T>& other) {
  std::vector<T> out;
  std::ranges::set_difference(one, other, std::back_inserter(out));
  return out;
}

/// Returns true if one of `routes` can atomically replace `route`, or be replaced by it.
bool has_replacement(const std::vector<TunnelRoute>& routes, const TunnelRoute& route) {
  return std::ranges::any_of(std::ranges::equal_range(routes, route.to, {}, &TunnelRoute::to),
                             [&route](const TunnelRoute& other) {
                               return other.metric == route.metric &&
                                      tunnel::forwards(other) == tunnel::forwards(route);
                             });
}

/// A batch of netlink messages that change the tunnel's entries.
class Batch {
 public:
  Batch(netlink::Socket& socket, std::uint32_t index) : socket_{socket}, index_{index} {}

  void change_addresses(const std::vector<IpAddress>& addresses, bool add) {
    for (const IpAddress& address : addresses) {
      rtnl::write_address(out_, socket_, add ? RTM_NEWADDR : RTM_DELADDR, index_, address);
      addresses_.emplace(socket_.sequence(), address);
      count_message();
    }
  }
  /// Removes the routes that add_missing() does not replace.
  void remove_stale_routes(const TunnelPlan& current, const TunnelPlan& wanted) {
    for (const TunnelRoute& route : difference(current.routes, wanted.routes)) {
      if (has_replacement(wanted.routes, route)) continue;
      tunnel::write_route(out_, socket_, index_, route, Change::remove);
      count_message();
    }
  }
  /// Removes the neighbor and FDB entries that add_missing() does not replace.
  void remove_stale_next_hops(const TunnelPlan& current, const TunnelPlan& wanted) {
    count_ += vxlan::write_stale_next_hops(out_, socket_, index_, vxlan::NextHopsView{current},
                                           vxlan::NextHopsView{wanted});
  }
  void add_missing(const TunnelPlan& current, const TunnelPlan& wanted) {
    count_ += vxlan::write_missing_next_hops(out_, socket_, index_, vxlan::NextHopsView{current},
                                             vxlan::NextHopsView{wanted});
    for (const TunnelRoute& route : difference(wanted.routes, current.routes)) {
      const bool replaces = has_replacement(current.routes, route);
      tunnel::write_route(out_, socket_, index_, route, replaces ? Change::replace : Change::add);
      if (route.device != 0) direct_routes_.insert(socket_.sequence());
      routes_.emplace_back(socket_.sequence(), route.to);
      count_message();
    }
  }

  std::size_t size() const noexcept { return count_; }

  /// Sends the batch. Returns the first error, and describes the failed route in `detail`.
  Result<void> run(std::string& detail) {
    if (count_ == 0) return {};
    out_.flag_last(NLM_F_ACK);
    ErrorCode first;
    const auto refused = [&](std::uint32_t sequence, const ErrorCode& error) {
      // An entry to remove may already be gone.
      const bool gone =
          error.value() == ESRCH || error.value() == ENOENT || error.value() == EADDRNOTAVAIL;
      // A rejected direct route must not stop the tunnel. Its probes fail instead.
      if (gone || first || direct_routes_.contains(sequence)) return;
      first = error;
      if (const auto address = addresses_.find(sequence); address != addresses_.end()) {
        detail = "address " + address->second.to_string();
      }
      const auto route = std::ranges::lower_bound(routes_, sequence, {},
                                                  [](const auto& entry) { return entry.first; });
      if (route != routes_.end() && route->first == sequence) {
        detail = "route to " + route->second.to_string();
      }
    };
    const auto done = socket_.pipeline(out_.bytes(), refused);
    if (first) return first;
    return done;
  }

 private:
  void count_message() { ++count_; }

  netlink::Socket& socket_;
  std::uint32_t index_;
  netlink::Writer out_;
  std::size_t count_ = 0;
  std::vector<std::pair<std::uint32_t, Prefix>> routes_;  // by sequence number
  std::set<std::uint32_t> direct_routes_;                 // sequence numbers
  std::map<std::uint32_t, IpAddress> addresses_;          // by sequence number
};

/// A route that only rejects the whole range does the same as the overlay's unreachable route.
bool competes_with(const rtnl::Route& route, const Prefix& range) {
  const Prefix& to = route.destination;
  if (to.length < range.length || !range.contains(to.address)) return false;
  const bool rejects =
      route.type == RTN_UNREACHABLE || route.type == RTN_BLACKHOLE || route.type == RTN_PROHIBIT;
  return to.length > range.length || !rejects;
}

std::optional<rtnl::Link> link_with_address(const IpAddress& address) {
  auto socket = netlink::Socket::open(NETLINK_ROUTE);
  const auto all = socket ? rtnl::addresses(*socket, address.family()) : socket.error();
  if (!all) return std::nullopt;
  const auto own = std::ranges::find(*all, address, &rtnl::Address::address);
  if (own == all->end()) return std::nullopt;
  auto link = rtnl::find_link(*socket, own->link);
  return link ? *std::move(link) : std::nullopt;
}

bool is_same_device(const TunnelPlan& one, const TunnelPlan& other) {
  return one.self == other.self && one.port == other.port && one.mtu == other.mtu &&
         one.mac == other.mac;
}

}  // namespace

Result<Tunnel> Tunnel::open() {
  auto socket = netlink::Socket::open(NETLINK_ROUTE);
  if (!socket) return socket.error();
  return Tunnel{std::move(*socket)};
}

/// Creates or updates the device, and reads its entries into the cache.
Result<std::size_t> Tunnel::reconcile_device(const TunnelPlan& plan) {
  detail_ = kTunnelDevice;
  // The rules clear all marks, so packets are plain VXLAN. Group-based policy remains because
  // 0.9.0 recreates a device that lacks it.
  const auto device = vxlan::reconcile_device(socket_, {.name = kTunnelDevice,
                                                        .vni = kTunnelVni,
                                                        .self = plan.self,
                                                        .port = plan.port,
                                                        .mtu = plan.mtu,
                                                        .mac = plan.mac,
                                                        .dont_fragment = true,
                                                        .group_policy = true});
  if (!device) return device.error();
  index_ = device->index;
  applied_ = plan;
  if (const auto done = tunnel::read_entries(socket_, index_, *applied_); !done) {
    applied_.reset();
    return done.error();
  }
  return std::size_t{device->has_changed ? 1U : 0U};
}

Result<std::size_t> Tunnel::change_entries(const TunnelPlan& plan) {
  Batch batch{socket_, index_};
  batch.change_addresses(difference(plan.addresses, applied_->addresses), true);
  batch.remove_stale_routes(*applied_, plan);
  batch.add_missing(*applied_, plan);
  // A route needs its old next hop until it is replaced.
  batch.remove_stale_next_hops(*applied_, plan);
  // Remove addresses last, because the kernel deletes the routes that use them as source.
  batch.change_addresses(difference(applied_->addresses, plan.addresses), false);
  const auto done = batch.run(detail_);
  if (!done) {
    applied_.reset();
    return done.error();
  }
  applied_ = plan;
  return batch.size();
}

Result<std::size_t> Tunnel::reconcile(const TunnelPlan& plan, bool verify) {
  std::size_t changed = 0;
  if (verify || !applied_ || !is_same_device(*applied_, plan)) {
    applied_.reset();
    const auto done = reconcile_device(plan);
    if (!done) return done;
    changed = *done;
  }
  detail_ = kTunnelDevice;
  const auto done = change_entries(plan);
  if (!done) return done;
  return changed + *done;
}

Result<std::size_t> Tunnel::remove() {
  applied_.reset();
  index_ = 0;
  const TunnelPlan any{.self = IpAddress{IpAddress::V4{}},
                       .port = 0,
                       .mtu = 0,
                       .mac = {},
                       .addresses = {},
                       .neighbors = {},
                       .fdb_entries = {},
                       .routes = {},
                       .members = {}};
  const auto device = rtnl::find_link(socket_, kTunnelDevice);
  if (!device) return device.error();
  // Routes that drop packets have no device, so they must be removed explicitly.
  TunnelPlan left = any;
  if (const auto read = tunnel::read_entries(socket_, *device ? (*device)->index : 0, left);
      !read) {
    return read.error();
  }
  Batch batch{socket_, *device ? (*device)->index : 0};
  batch.remove_stale_routes(left, any);
  if (const auto done = batch.run(detail_); !done) return done.error();
  if (!*device) return batch.size();
  if (const auto done = rtnl::remove_link(socket_, (*device)->index); !done) {
    return done.error();
  }
  return batch.size() + 1;
}

Result<std::vector<std::string>> foreign_routes(netlink::Socket& socket,
                                                const std::vector<ContainerNetwork>& networks,
                                                const std::vector<Prefix>& local_subnets) {
  const auto conflicts = [&](const rtnl::Route& route) {
    const Prefix& to = route.destination;
    const bool always_used = route.table == RT_TABLE_MAIN || route.table == RT_TABLE_LOCAL;
    if (route.protocol == kRouteProtocol || !always_used) return false;
    if (to.address.is_multicast() || to.address.is_link_local()) return false;
    const bool is_local = std::ranges::any_of(local_subnets, [&to](const Prefix& subnet) {
      return to.length >= subnet.length && subnet.contains(to.address);
    });
    return !is_local && std::ranges::any_of(networks, [&route](const ContainerNetwork& network) {
      return competes_with(route, network.subnet) ||
             (network.subnet6 && competes_with(route, *network.subnet6));
    });
  };
  std::set<std::string> found;
  for (const Family family : {Family::v4, Family::v6}) {
    const auto routes = rtnl::routes(socket, family, {.keep = conflicts});
    if (!routes) return routes.error();
    for (const rtnl::Route& route : *routes) {
      char name[IF_NAMESIZE] = "";
      if (route.link != 0 && ::if_indextoname(route.link, name) == nullptr) continue;
      const std::string_view device{name};
      // A container's route is no conflict, even if another node owns its subnet now.
      if (device == kTunnelDevice || parse_container_interface(device)) continue;
      found.insert(route.destination.to_string() +
                   (device.empty() ? "" : " on interface " + std::string{device}));
    }
  }
  return std::vector<std::string>{found.begin(), found.end()};
}

std::string interface_with_address(const IpAddress& address) {
  const auto link = link_with_address(address);
  return link ? link->name : std::string{};
}

std::uint32_t mtu_of_address(const IpAddress& address) {
  const auto link = link_with_address(address);
  return link ? link->mtu : 0;
}

}  // namespace muster::network
