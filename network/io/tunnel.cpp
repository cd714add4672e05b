#include "network/io/tunnel.hpp"

#include <algorithm>
#include <arpa/inet.h>
#include <cerrno>
#include <cstring>
#include <ifaddrs.h>
#include <iterator>
#include <map>
#include <net/if.h>
#include <set>
#include <sys/ioctl.h>
#include <unistd.h>

#include <linux/rtnetlink.h>

#include "base/io/unique_fd.hpp"
#include "network/core/addresses.hpp"
#include "network/io/links.hpp"
#include "network/io/tunnel_messages.hpp"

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

template <class T, class Key>
const T* find_same(const std::vector<T>& list, const T& one, Key key) {
  const auto found = std::ranges::lower_bound(list, one.*key, {}, key);
  return found == list.end() || (*found).*key != one.*key ? nullptr : &*found;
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
      tunnel::write_address(out_, socket_, index_, address, add);
      addresses_.emplace(socket_.sequence(), address);
      count_message();
    }
  }
  /// Removes the entries that add_missing() does not replace.
  void remove_stale(const TunnelPlan& current, const TunnelPlan& wanted) {
    for (const TunnelRoute& route : difference(current.routes, wanted.routes)) {
      if (has_replacement(wanted.routes, route)) continue;
      tunnel::write_route(out_, socket_, index_, route, Change::remove);
      count_message();
    }
    for (const FdbEntry& one : difference(current.fdb_entries, wanted.fdb_entries)) {
      if (find_same(wanted.fdb_entries, one, &FdbEntry::mac) != nullptr) continue;
      tunnel::write_fdb_entry(out_, socket_, index_, one, false);
      count_message();
    }
    for (const Neighbor& one : difference(current.neighbors, wanted.neighbors)) {
      if (find_same(wanted.neighbors, one, &Neighbor::address) != nullptr) continue;
      tunnel::write_neighbor(out_, socket_, index_, one, false);
      count_message();
    }
  }
  void add_missing(const TunnelPlan& current, const TunnelPlan& wanted) {
    for (const Neighbor& one : difference(wanted.neighbors, current.neighbors)) {
      tunnel::write_neighbor(out_, socket_, index_, one, true);
      count_message();
    }
    for (const FdbEntry& one : difference(wanted.fdb_entries, current.fdb_entries)) {
      tunnel::write_fdb_entry(out_, socket_, index_, one, true);
      count_message();
    }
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
bool competes_with(const rtmsg& route, const Prefix& to, const Prefix& range) {
  if (to.length < range.length || !range.contains(to.address)) return false;
  const bool rejects = route.rtm_type == RTN_UNREACHABLE || route.rtm_type == RTN_BLACKHOLE ||
                       route.rtm_type == RTN_PROHIBIT;
  return to.length > range.length || !rejects;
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
  std::size_t changed = 0;
  detail_ = kTunnelDevice;
  auto device = tunnel::find_device(socket_, plan);
  if (!device) return device.error();
  if (*device && !(*device)->is_compatible) {
    if (const auto done = tunnel::remove_device(socket_, (*device)->index); !done) {
      return done.error();
    }
    device = std::optional<tunnel::Device>{};
  }
  if (!*device || !(*device)->is_configured) {
    const auto done =
        *device ? tunnel::set_device(socket_, plan) : tunnel::make_device(socket_, plan);
    if (!done) return done.error();
    ++changed;
    device = tunnel::find_device(socket_, plan);
    if (!device) return device.error();
    if (!*device) return netlink::errno_code(ENODEV);
  }
  index_ = (*device)->index;
  applied_ = plan;
  if (const auto done = tunnel::read_entries(socket_, index_, *applied_); !done) {
    applied_.reset();
    return done.error();
  }
  return changed;
}

Result<std::size_t> Tunnel::change_entries(const TunnelPlan& plan) {
  Batch batch{socket_, index_};
  batch.change_addresses(difference(plan.addresses, applied_->addresses), true);
  batch.remove_stale(*applied_, plan);
  batch.add_missing(*applied_, plan);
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
  const auto device = tunnel::find_device(socket_, any);
  if (!device) return device.error();
  // Routes that drop packets have no device, so they must be removed explicitly.
  TunnelPlan left = any;
  if (const auto read = tunnel::read_entries(socket_, *device ? (*device)->index : 0, left);
      !read) {
    return read.error();
  }
  left.addresses.clear();
  left.neighbors.clear();
  left.fdb_entries.clear();
  Batch batch{socket_, *device ? (*device)->index : 0};
  batch.remove_stale(left, any);
  if (const auto done = batch.run(detail_); !done) return done.error();
  if (!*device) return batch.size();
  if (const auto done = tunnel::remove_device(socket_, (*device)->index); !done) {
    return done.error();
  }
  return batch.size() + 1;
}

Result<std::vector<std::string>> foreign_routes(netlink::Socket& socket,
                                                const std::vector<ContainerNetwork>& networks,
                                                const std::vector<Prefix>& local_subnets) {
  std::set<std::string> found;

  for (const Family family : {Family::v4, Family::v6}) {
    const auto visit = [&](const rtmsg& route, netlink::Bytes attributes) {
      const bool always_used =
          route.rtm_table == RT_TABLE_MAIN || route.rtm_table == RT_TABLE_LOCAL;
      if (route.rtm_protocol == kRouteProtocol || !always_used) return;
      const auto to = tunnel::address_from_bytes(netlink::find(attributes, RTA_DST).value);
      if (!to || to->is_multicast() || to->is_link_local()) return;
      const Prefix range{*to, route.rtm_dst_len};
      const bool is_local = std::ranges::any_of(local_subnets, [&](const Prefix& subnet) {
        return range.length >= subnet.length && subnet.contains(*to);
      });
      const bool overlaps = std::ranges::any_of(networks, [&](const ContainerNetwork& network) {
        return competes_with(route, range, network.subnet) ||
               (network.subnet6 && competes_with(route, range, *network.subnet6));
      });
      char name[IF_NAMESIZE] = "";
      const auto index = netlink::find(attributes, RTA_OIF).u32().value_or(0);
      if (is_local || !overlaps || (index != 0 && ::if_indextoname(index, name) == nullptr)) return;
      const std::string_view device{name};
      // A container's route is no conflict, even if another node owns its subnet now.
      if (device == kTunnelDevice || parse_container_interface(device)) return;
      found.insert(range.to_string() +
                   (device.empty() ? "" : " on interface " + std::string{device}));
    };
    const auto done = links::each_route(socket, family, visit);
    if (!done && done.error().value() != EAFNOSUPPORT) return done.error();
  }
  return std::vector<std::string>{found.begin(), found.end()};
}

std::string interface_with_address(const IpAddress& address) {
  ifaddrs* all = nullptr;
  if (::getifaddrs(&all) != 0) return {};
  std::string name;
  for (const ifaddrs* one = all; one != nullptr && name.empty(); one = one->ifa_next) {
    if (one->ifa_addr == nullptr ||
        one->ifa_addr->sa_family != tunnel::address_family(address.family()))
      continue;
    const auto* const bytes = reinterpret_cast<const std::uint8_t*>(one->ifa_addr);
    const std::size_t at =
        address.is_v4() ? offsetof(sockaddr_in, sin_addr) : offsetof(sockaddr_in6, sin6_addr);
    if (std::ranges::equal(address.octets(), std::span{bytes + at, address.octets().size()})) {
      name = one->ifa_name;
    }
  }
  ::freeifaddrs(all);
  return name.substr(0, name.find(':'));  // without an address label, as in eth0:1
}

std::uint32_t mtu_of_address(const IpAddress& address) {
  const std::string name = interface_with_address(address);
  if (name.empty() || name.size() >= IF_NAMESIZE) return 0;
  const UniqueFd socket{::socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0)};
  if (!socket.valid()) return 0;
  ifreq request{};
  std::memcpy(request.ifr_name, name.c_str(), name.size() + 1);
  const bool succeeded = ::ioctl(socket.get(), SIOCGIFMTU, &request) == 0;
  return succeeded ? static_cast<std::uint32_t>(request.ifr_mtu) : 0;
}

}  // namespace muster::network
