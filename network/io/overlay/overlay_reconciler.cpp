#include "network/io/overlay/overlay_reconciler.hpp"

#include <algorithm>
#include <cerrno>
#include <net/if.h>
#include <utility>
#include <vector>

#include "base/io/rtnetlink.hpp"
#include "base/text.hpp"
#include "network/core/addresses.hpp"
#include "network/io/overlay/removal.hpp"
#include "network/io/state_directory.hpp"

namespace muster::network {
namespace {

/// Removes the files and host ports of dead containers, and counts the others by network.
std::map<std::string, unsigned> remove_stale_containers(const StateDirectory& directory,
                                                        Rules& rules) {
  std::map<std::string, unsigned> container_counts;
  for (const ContainerFile& file : directory.containers()) {
    const std::string interface = container_interface(file.address);
    const auto is_gone = [&interface] { return ::if_nametoindex(interface.c_str()) == 0; };
    if (!is_gone()) {
      ++container_counts[file.network];
      continue;
    }
    // A new container with this address creates its interface before its file and ports, so these
    // ports cannot belong to it. The next call retries a failure.
    directory.remove(file, [&] { return is_gone() && rules.close_ports(file).has_value(); });
  }
  return container_counts;
}

/// Returns true if a previous run has set up the tunnel for all of these networks.
bool tunnel_serves(netlink::Socket& socket, const std::vector<ContainerNetwork>& networks) {
  const std::uint32_t device = ::if_nametoindex(kTunnelDevice);
  const auto addresses = rtnl::addresses(socket, Family::v4);
  return addresses && std::ranges::all_of(networks, [&](const ContainerNetwork& network) {
           return std::ranges::any_of(*addresses, [&](const rtnl::Address& one) {
             return one.link == device && network.subnet.contains(one.address);
           });
         });
}

}  // namespace

std::string OverlayReconciler::route_conflict(const OverlaySpec& spec) {
  if (!reader_) {
    auto opened = netlink::Socket::open(NETLINK_ROUTE);
    if (!opened) return "cannot open a netlink socket: " + opened.error().message();
    reader_.emplace(std::move(*opened));
  }
  const auto foreign = foreign_routes(*reader_, spec.networks, spec.local_subnets);
  if (!foreign) return "cannot read this node's routes: " + foreign.error().message();
  if (foreign->empty()) return {};
  const std::string names = join(spec.networks, ", ", [](const ContainerNetwork& network) {
    return network.name + " " + network.subnet.to_string();
  });
  return "another program's route to " + abbreviated_list(*foreign) +
         " overlaps an overlay network (" + names + ")";
}

/// Opens the netlink sockets. Returns the error, or an empty string on success.
std::string OverlayReconciler::open_sockets() {
  const auto open = [](auto& part, auto opened) {
    if (!opened) return "cannot open a netlink socket: " + opened.error().message();
    part.emplace(std::move(*opened));
    return std::string{};
  };
  std::string error;
  if (!tunnel_) error = open(tunnel_, Tunnel::open());
  if (!guard_socket_ && error.empty())
    error = open(guard_socket_, netlink::Socket::open(NETLINK_NETFILTER));
  if (!rules_ && error.empty()) error = open(rules_, Rules::open());
  return error;
}

std::optional<TunnelWatch::OwnPorts> OverlayReconciler::ports() const {
  if (!tunnel_ || !guard_socket_ || !rules_) return std::nullopt;
  return TunnelWatch::OwnPorts{tunnel_->port(), {guard_socket_->port(), rules_->port()}};
}

void OverlayReconciler::reconcile_rules(const OverlaySpec& spec, bool compare_ports,
                                        ReconcileResult& outcome) {
  const auto directory = spec.directory.empty()
                             ? Result<StateDirectory>{netlink::errno_code(ENOENT)}
                             : StateDirectory::open(spec.directory);
  if (directory) outcome.container_counts = remove_stale_containers(*directory, *rules_);
  const auto containers = [&directory] {
    return directory ? directory->containers() : std::vector<ContainerFile>{};
  };
  compare_ports = directory && (compare_ports || ports_changed_);
  const auto changes = rules_->reconcile(spec.node, containers, compare_ports);
  ports_changed_ = compare_ports && (!changes || *changes > 0);
  if (changes) {
    outcome.changed += *changes;
    applied_rules_ = spec.node;
  } else {
    applied_rules_.reset();
    outcome.error = "cannot apply the nftables rules for containers: " + changes.error().message();
  }
}

ReconcileResult OverlayReconciler::reconcile(const OverlaySpec& spec, Reread reread) {
  const bool verify = reread >= Reread::everything;
  const auto start = std::chrono::steady_clock::now();
  ReconcileResult outcome;
  if (verify || !tunnel_exists_) conflict_ = route_conflict(spec);
  outcome.error = conflict_;
  if (!conflict_.empty() && !tunnel_exists_ &&
      !(reader_ && tunnel_serves(*reader_, spec.networks))) {
    outcome.refused = true;
    outcome.error += "; the overlay network is not set up on this node";
    return outcome;
  }
  if (std::string error = open_sockets(); !error.empty()) {
    outcome.error = std::move(error);
    return outcome;
  }
  // Update the source filter first, so that responses from new nodes are accepted.
  const auto guard_changes = guard_.reconcile(*guard_socket_, spec.plan, verify);
  if (!guard_changes) {
    outcome.error = "cannot apply the tunnel's source filter: " + guard_changes.error().message();
    return outcome;
  }
  const auto sender_changes =
      direct_guard_.reconcile(*guard_socket_, spec.node, spec.direct_senders, verify);
  if (!sender_changes) {
    outcome.error =
        "cannot apply the source filter for direct routes: " + sender_changes.error().message();
    return outcome;
  }
  const auto changes = tunnel_->reconcile(spec.plan, verify);
  if (!changes) {
    outcome.error =
        "cannot configure the tunnel: " + tunnel_->detail() + ": " + changes.error().message();
    return outcome;
  }
  tunnel_exists_ = true;
  outcome.changed = *guard_changes + *sender_changes + *changes;
  outcome.device = tunnel_->index();
  if (reread != Reread::nothing || applied_rules_ != spec.node)
    reconcile_rules(spec, reread == Reread::host_ports, outcome);
  outcome.ready = applied_rules_.has_value();
  outcome.duration = std::chrono::duration_cast<std::chrono::microseconds>(
      std::chrono::steady_clock::now() - start);
  return outcome;
}

}  // namespace muster::network
