#include "network/io/overlay_kernel.hpp"

#include <algorithm>
#include <cerrno>
#include <net/if.h>
#include <utility>
#include <vector>

#include "network/core/addresses.hpp"
#include "network/io/folder.hpp"
#include "network/io/links.hpp"
#include "network/io/removal.hpp"

namespace muster::network {
namespace {

/// Removes the files and host ports of dead containers, and counts the others by network.
std::map<std::string, unsigned> sweep(const Folder& folder, Rules& rules) {
  std::map<std::string, unsigned> used;
  for (const ContainerFile& file : folder.containers()) {
    const std::string interface = interface_of(file.address);
    const auto is_gone = [&interface] { return ::if_nametoindex(interface.c_str()) == 0; };
    if (!is_gone()) {
      ++used[file.network];
      continue;
    }
    // A new container with this address creates its interface before its file and ports, so these
    // ports cannot belong to it. The next sweep retries a failure.
    folder.remove(file, [&] { return is_gone() && rules.close_ports(file).has_value(); });
  }
  return used;
}

/// Returns true if a previous run has set up the tunnel for all of these networks.
bool tunnel_serves(netlink::Socket& socket, const std::vector<ContainerNetwork>& networks) {
  const std::uint32_t device = ::if_nametoindex(kTunnel);
  const auto addresses = links::addresses(socket, Family::v4);
  return addresses && std::ranges::all_of(networks, [&](const ContainerNetwork& network) {
           return std::ranges::any_of(*addresses, [&](const links::Address& one) {
             return one.link == device && network.subnet.contains(one.address);
           });
         });
}

}  // namespace

std::string OverlayKernel::route_conflict(const OverlayWish& wish) {
  if (!reader_) {
    auto opened = netlink::Socket::open(NETLINK_ROUTE);
    if (!opened) return "cannot open a netlink socket: " + opened.error().message();
    reader_.emplace(std::move(*opened));
  }
  const auto foreign = foreign_routes(*reader_, wish.networks, wish.own);
  if (!foreign) return "cannot read this node's routes: " + foreign.error().message();
  if (foreign->empty()) return {};
  std::string names;
  for (const ContainerNetwork& network : wish.networks) {
    names += (names.empty() ? "" : ", ") + network.name + " " + network.subnet.to_string();
  }
  return "another program's route to " + some_of(*foreign) + " overlaps an overlay network (" +
         names + ")";
}

/// Opens the netlink sockets. Returns the error, or an empty string on success.
std::string OverlayKernel::open_sockets() {
  const auto open = [](auto& part, auto opened) {
    if (!opened) return "cannot open a netlink socket: " + opened.error().message();
    part.emplace(std::move(*opened));
    return std::string{};
  };
  std::string why;
  if (!tunnel_) why = open(tunnel_, Tunnel::open());
  if (!guard_ && why.empty()) why = open(guard_, TunnelGuard::open());
  if (!rules_ && why.empty()) why = open(rules_, Rules::open());
  if (tunnel_) port_ = tunnel_->port();
  return why;
}

void OverlayKernel::keep_rules(const OverlayWish& wish, KernelOutcome& outcome) {
  const auto folder =
      wish.folder.empty() ? Result<Folder>{netlink::errno_code(ENOENT)} : Folder::open(wish.folder);
  if (folder) outcome.used = sweep(*folder, *rules_);
  const auto kept = rules_->keep(wish.node, [&folder] {
    return folder ? folder->containers() : std::vector<ContainerFile>{};
  });
  if (kept) {
    outcome.changed += *kept;
    applied_rules_ = wish.node;
  } else {
    applied_rules_.reset();
    outcome.trouble = "cannot apply the nftables rules for containers: " + kept.error().message();
  }
}

KernelOutcome OverlayKernel::keep(const OverlayWish& wish, bool look) {
  const auto begun = std::chrono::steady_clock::now();
  KernelOutcome outcome;
  if (look || !tunnel_exists_) conflict_ = route_conflict(wish);
  outcome.trouble = conflict_;
  if (!conflict_.empty() && !tunnel_exists_ &&
      !(reader_ && tunnel_serves(*reader_, wish.networks))) {
    outcome.refused = true;
    outcome.trouble += "; the overlay network is not set up on this node";
    return outcome;
  }
  if (std::string why = open_sockets(); !why.empty()) {
    outcome.trouble = std::move(why);
    return outcome;
  }
  // Update the source filter first, so that responses from new nodes are accepted.
  const auto guarded = guard_->keep(wish.plan, look);
  if (!guarded) {
    outcome.trouble = "cannot apply the tunnel's source filter: " + guarded.error().message();
    return outcome;
  }
  const auto kept = tunnel_->keep(wish.plan, look);
  if (!kept) {
    outcome.trouble =
        "cannot configure the tunnel: " + tunnel_->detail() + ": " + kept.error().message();
    return outcome;
  }
  tunnel_exists_ = true;
  outcome.changed = *guarded + *kept;
  outcome.device = tunnel_->index();
  if (look || applied_rules_ != wish.node) keep_rules(wish, outcome);
  outcome.works = applied_rules_.has_value();
  outcome.took = std::chrono::duration_cast<std::chrono::microseconds>(
      std::chrono::steady_clock::now() - begun);
  return outcome;
}

}  // namespace muster::network
