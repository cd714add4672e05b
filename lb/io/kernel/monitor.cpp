#include "lb/io/kernel/monitor.hpp"

#include <algorithm>
#include <arpa/inet.h>
#include <array>
#include <cerrno>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include <linux/filter.h>
#include <linux/if_addr.h>
#include <linux/rtnetlink.h>

#include "base/io/rtnetlink.hpp"
#include "lb/io/kernel/route_table.hpp"
#include "lb/io/kernel/routes.hpp"

namespace muster::lb {
namespace {

constexpr std::uint32_t kPidOffset = offsetof(nlmsghdr, nlmsg_pid);
constexpr std::uint32_t kTypeOffset = offsetof(nlmsghdr, nlmsg_type);
constexpr std::uint32_t kScopeOffset = sizeof(nlmsghdr) + offsetof(ifaddrmsg, ifa_scope);
constexpr std::uint32_t kAll = 0xFFFFFFFF;

template <std::size_t N>
Result<void> attach(int fd, std::array<sock_filter, N> program) {
  const sock_fprog filter{.len = N, .filter = program.data()};
  if (::setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &filter, sizeof filter) < 0) {
    return netlink::errno_code(errno);
  }
  return {};
}

/// Passes others' changes of routes, interfaces, and addresses that others reach: when an interface
/// or an address goes, the kernel forgets the routes by it in silence.
Result<void> ignore_own_routes(int fd, std::uint32_t own) {
  return attach<9>(fd, {{{BPF_LD | BPF_W | BPF_ABS, 0, 0, kPidOffset},
                         {BPF_JMP | BPF_JEQ | BPF_K, 5, 0, htonl(own)},
                         {BPF_LD | BPF_H | BPF_ABS, 0, 0, kTypeOffset},
                         {BPF_JMP | BPF_JEQ | BPF_K, 1, 0, htons(RTM_NEWADDR)},
                         {BPF_JMP | BPF_JEQ | BPF_K, 0, 3, htons(RTM_DELADDR)},
                         {BPF_LD | BPF_B | BPF_ABS, 0, 0, kScopeOffset},
                         {BPF_JMP | BPF_JEQ | BPF_K, 1, 0, RT_SCOPE_UNIVERSE},
                         {BPF_RET | BPF_K, 0, 0, 0},
                         {BPF_RET | BPF_K, 0, 0, kAll}}});
}

}  // namespace

bool WatchedRoutes::overlaps(const Prefix& destination) const {
  const auto first = addresses.lower_bound(destination.address);
  if (first != addresses.end() && destination.contains(*first)) return true;
  return std::ranges::any_of(ranges, [&destination](const Prefix& range) {
    return range.contains(destination.address) || destination.contains(range.address);
  });
}

Result<Monitor> Monitor::open(std::string table, const Own& own, std::uint8_t route_mark,
                              netlink::Source* source) {
  auto nft = muster::nft::TableWatch::open({std::move(table)}, {own.nft, own.worker_nft}, source);
  if (!nft) return nft.error();
  auto routes = netlink::open_from(source, NETLINK_ROUTE);
  if (!routes) return routes.error();
  for (const auto& done :
       {ignore_own_routes(routes->fd(), own.routes), routes->join(RTNLGRP_IPV4_ROUTE),
        routes->join(RTNLGRP_IPV6_ROUTE), routes->join(RTNLGRP_LINK),
        routes->join(RTNLGRP_IPV4_IFADDR), routes->join(RTNLGRP_IPV6_IFADDR)}) {
    if (!done) return done.error();
  }
  Monitor monitor{std::move(*nft), std::move(*routes)};
  monitor.route_mark_ = route_mark;
  monitor.epoll_ = UniqueFd{::epoll_create1(EPOLL_CLOEXEC)};
  monitor.reported_changes_ = UniqueFd{::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
  if (!monitor.epoll_.valid() || !monitor.reported_changes_.valid())
    return netlink::errno_code(errno);
  for (const int fd :
       {monitor.tables_.fd(), monitor.routes_.fd(), monitor.reported_changes_.get()}) {
    epoll_event interest{};
    interest.events = EPOLLIN;
    interest.data.fd = fd;
    if (::epoll_ctl(monitor.epoll_.get(), EPOLL_CTL_ADD, fd, &interest) < 0) {
      return netlink::errno_code(errno);
    }
  }
  return monitor;
}

void Monitor::drain_routes(ForeignChanges& changes) {
  for (std::size_t i = 0; i < kMaxDatagrams; ++i) {
    const auto got = routes_.receive_ready();
    if (!got) {  // A routing daemon can overflow the socket. Publishing repairs any lost change.
      changes.addresses = true;
      break;
    }
    if (got->empty()) break;
    netlink::Messages all{*got};
    while (const auto message = all.next()) {
      const int type = message->header.nlmsg_type;
      if (type == RTM_NEWADDR || type == RTM_DELADDR) {
        changes.addresses = true;
      } else if (type == RTM_NEWLINK || type == RTM_DELLINK) {
        const auto link = message->fixed<ifinfomsg>();
        const std::uint32_t index = link ? static_cast<std::uint32_t>(link->ifi_index) : 0;
        changes.own_state |= index == routes::kLoopback;
        changes.addresses |= uplinks_.contains(index);
      } else if (const auto route = rtnl::parse_route(*message);
                 route && (route->flags & RTM_F_CLONED) == 0) {
        if (route->protocol == route_mark_) {
          changes.own_state = true;
        } else if (route->protocol == routes::kOverlay || watched_.overlaps(route->destination)) {
          changes.addresses = true;
        }
      }
    }
  }
}

ForeignChanges Monitor::drain() {
  const auto tables = tables_.drain();
  eventfd_t events = 0;
  const bool is_reported = ::eventfd_read(reported_changes_.get(), &events) == 0;
  const bool lost = is_reported || tables.lost;
  ForeignChanges changes{.own_state = tables.foreign || is_reported,
                         .firewall = tables.firewall || lost};
  drain_routes(changes);
  changes.is_unconfirmed = lost && !changes.own_state;
  changes.own_state |= lost;
  return changes;
}

void Monitor::report_change() {
  ::eventfd_write(reported_changes_.get(), 1);
}

}  // namespace muster::lb
