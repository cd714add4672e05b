#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "network/io/overlay/overlay.hpp"
#include "network/io/overlay/tunnel.hpp"
#include "network/io/overlay/tunnel_guard.hpp"
#include "network/io/overlay/tunnel_watch.hpp"
#include "network/io/rules.hpp"

namespace muster::network {

struct ReconcileResult {
  bool ready = false;    // the desired state is applied
  bool refused = false;  // `error` is a route conflict that prevents the tunnel
  std::string error;
  std::size_t changed = 0;  // the number of kernel objects changed
  std::optional<std::map<std::string, unsigned>>
      container_counts;      // containers by network, if counted
  std::uint32_t device = 0;  // the tunnel's interface index
  std::chrono::microseconds duration{0};
};

/// The kernel state that a reconciliation rereads. It trusts its cache for the rest.
enum class Reread : std::uint8_t {
  nothing,
  containers,  // their files and rules
  everything,  // also the routes and the tunnel's entries, whose number grows with the cluster
  host_ports,  // also the host ports in the rules, which concurrent plugins change
};

/// The part of Overlay that makes blocking calls to the kernel and the disk.
class OverlayReconciler {
 public:
  /// Applies `spec`.
  ReconcileResult reconcile(const OverlaySpec& spec, Reread reread);
  /// Returns the netlink ports of the sockets that change the kernel. Empty before they are open.
  std::optional<TunnelWatch::OwnPorts> ports() const;

 private:
  /// Describes the routes that conflict with the networks. Returns an empty string if there are
  /// none.
  std::string route_conflict(const OverlaySpec& spec);
  std::string open_sockets();
  /// Reconciles the rules for masquerading and host ports.
  void reconcile_rules(const OverlaySpec& spec, bool compare_ports, ReconcileResult& outcome);

  std::optional<Tunnel> tunnel_;
  std::optional<netlink::Socket> guard_socket_;
  TunnelGuard guard_;
  DirectGuard direct_guard_;
  std::optional<Rules> rules_;
  std::optional<NodeFile> applied_rules_;  // the input of the last successful rule update
  std::optional<netlink::Socket> reader_;
  std::string conflict_;        // the last result of route_conflict()
  bool ports_changed_ = false;  // the last comparison of host ports may have raced with a plugin
  bool tunnel_exists_ = false;  // the tunnel exists, so a route conflict no longer blocks updates
};

}  // namespace muster::network
