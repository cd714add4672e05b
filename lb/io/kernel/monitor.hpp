#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/io/netlink.hpp"
#include "base/io/nft/table_watch.hpp"
#include "base/io/unique_fd.hpp"
#include "base/prefix.hpp"
#include "base/result.hpp"
#include "lb/io/kernel/driver.hpp"

namespace muster::lb {

/// The destinations for which muster's routes depend on the routes of other programs.
struct WatchedRoutes {
  std::vector<Prefix> ranges;
  std::set<IpAddress> addresses;

  bool overlaps(const Prefix& destination) const;
};

/// Hears of changes to our tables and routes that others make, of the loopback interface, which our
/// routes go by, and of the addresses of this node and the interfaces they are reached by.
///
/// The kernel stamps each notice with the socket that caused it; those of our own sockets are
/// dropped in the kernel by a filter, so that programming 10,000 Vips wakes nobody.
class Monitor {
 public:
  /// The ports of the sockets we change things with: tables from two threads, and routes.
  struct Own {
    std::uint32_t nft;
    std::uint32_t worker_nft;
    std::uint32_t routes;
  };
  /// Routes are ours that carry `route_mark` (routes.hpp).
  static Result<Monitor> open(std::string table, const Own& own, std::uint8_t route_mark,
                              netlink::Source* source = nullptr);

  /// Readable when drain() has something to do.
  int fd() const noexcept { return epoll_.get(); }
  /// Reads a limited number of notifications. Any others make fd() readable again.
  ForeignChanges drain();

  /// The numbers of the interfaces whose MTU our routes have.
  void watch_uplinks(std::set<std::uint32_t> uplinks) { uplinks_ = std::move(uplinks); }

  /// A change to an overlapping route or an overlay route counts as an address change.
  void watch_routes(WatchedRoutes watched) { watched_ = std::move(watched); }

  /// Makes drain() report a change that the caller has found. Any thread may call it.
  void report_change();

 private:
  static constexpr std::size_t kMaxDatagrams = 256;
  Monitor(muster::nft::TableWatch tables, netlink::Socket routes)
      : tables_{std::move(tables)}, routes_{std::move(routes)} {}
  void drain_routes(ForeignChanges& changes);

  muster::nft::TableWatch tables_;
  netlink::Socket routes_;
  UniqueFd epoll_;
  UniqueFd reported_changes_;  // an eventfd
  std::set<std::uint32_t> uplinks_;
  WatchedRoutes watched_;
  std::uint8_t route_mark_ = 0;
};

}  // namespace muster::lb
