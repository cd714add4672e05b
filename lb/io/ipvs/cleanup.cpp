#include "lb/io/ipvs/cleanup.hpp"

#include <utility>

#include "lb/io/ipvs/guards.hpp"
#include "lb/io/ipvs/messages.hpp"
#include "lb/io/kernel/conntrack.hpp"
#include "lb/io/nft/driver.hpp"

namespace muster::lb::ipvs {

Result<std::size_t> present(const Layout& layout) {
  const auto tables = count_nft_tables(layout.table);
  if (!tables) return tables;
  const auto sets = count_iptables_guard();
  if (!sets) return sets;
  auto socket = netlink::Socket::open(NETLINK_ROUTE);
  if (!socket) return socket.error();
  const auto found = routes::ours(*socket, routes::kIpvs);
  if (!found) return found.error();
  return *tables + *sets + found->size();
}

/// Removes the UDP services. TCP services are removed too, or else get no new connections.
static Result<void> withdraw(const Known& known, bool keeps_tcp) {
  std::vector<Change> changes;
  UdpKeep flows;
  for (const auto& [vip, kept] : known.services) {
    if (vip.protocol == Protocol::udp) flows.try_emplace(vip);
    if (vip.protocol == Protocol::udp || !keeps_tcp) {
      changes.push_back({.kind = Change::Kind::drop_service, .vip = vip});
      continue;
    }
    for (const auto& [backend, weight] : kept.weights) {
      if (weight == 0) continue;
      changes.push_back({.kind = Change::Kind::set_backend, .vip = vip, .backend = backend});
    }
  }
  if (changes.empty()) return {};
  auto link = Link::open();
  if (!link) return link.error();
  // Flows with a conntrack entry would bypass the new driver.
  if (!flows.empty()) (void)flush_stale_udp(StaleJudge{std::move(flows)});
  return link->commit(changes);
}

Result<std::size_t> drain(const Layout& layout) {
  const auto known = read_kernel(layout);
  if (!known && known.error() != Errc::no_ipvs) return known.error();
  if (!known || known->open == 0) return 0U;
  if (const auto done = withdraw(*known, true); !done) return done.error();
  return known->open;
}

Result<std::vector<std::string>> remove_guards(const Layout& layout, std::string_view except) {
  std::vector<std::string> removed;
  if (except != "nft") {
    auto socket = netlink::Socket::open(NETLINK_NETFILTER);
    if (!socket) return socket.error();
    auto tables = remove_nft_tables(*socket, layout.table);
    if (!tables) return tables;
    removed = *std::move(tables);
  }
  if (except != "iptables") {
    auto sets = remove_iptables_guard(layout);
    if (!sets) return sets;
    removed.insert(removed.end(), sets->begin(), sets->end());
  }
  return removed;
}

Result<std::vector<std::string>> cleanup(const Layout& layout) {
  const auto there = present(layout);
  if (!there) return there.error();
  if (*there == 0) return std::vector<std::string>{};
  const auto known = read_kernel(layout);
  if (!known && known.error() != Errc::no_ipvs) return known.error();
  auto route_socket = netlink::Socket::open(NETLINK_ROUTE);
  if (!route_socket) return route_socket.error();
  auto removed = routes::remove_all(*route_socket, routes::kIpvs);
  if (!removed) return removed;
  if (known && !known->services.empty()) {
    if (const auto done = withdraw(*known, false); !done) return done.error();
    removed->push_back("IPVS services: " + std::to_string(known->services.size()));
  }
  const auto guards = remove_guards(layout);
  if (!guards) return guards.error();
  removed->insert(removed->end(), guards->begin(), guards->end());
  return removed;
}

}  // namespace muster::lb::ipvs
