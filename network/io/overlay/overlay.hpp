#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include <boost/asio/any_io_executor.hpp>

#include "base/time.hpp"
#include "network/core/node_file.hpp"
#include "network/core/tunnel_plan.hpp"
#include "network/io/direct/direct_guard.hpp"
#include "network/io/overlay/path_checks.hpp"

namespace muster::network {

/// The desired state of the overlay on this node.
struct OverlaySpec {
  TunnelPlan plan;
  std::vector<ContainerNetwork> networks;
  std::vector<Prefix> local_subnets;  // this node's subnets
  NodeFile node;
  std::string directory;  // the directory shared with muster-cni; may be empty
  ForwardAccept forward_accept = ForwardAccept::ignored;
  std::uint32_t uplink = 0;                          // the index of `node.direct_interface`
  std::optional<DirectSenders> direct_senders = {};  // empty if MAC addresses are not checked
  friend bool operator==(const OverlaySpec&, const OverlaySpec&) = default;
};

/// Reconciles the tunnel and the container rules on a worker thread: when the desired state
/// changes, when another process changes them, and every 30 s. Call it only from the control
/// thread.
class Overlay {
 public:
  static constexpr Duration kCheckInterval{30'000};
  /// The longest time without rereading the tunnel's entries if the kernel announces no change.
  static constexpr Duration kFullCheckInterval{600'000};
  /// The delay between another process's change and the repair.
  static constexpr Duration kRepairDelay{50};
  static constexpr Duration kRetry{2'000};
  /// The delay between a change outside the tunnel and the next check. It limits the cost on a node
  /// where containers start and exit constantly.
  static constexpr Duration kInspectionDelay{2'000};
  /// The check interval while there is a problem, so that a fix shows promptly.
  static constexpr Duration kProblemInterval{5'000};

  /// Calls `on_change` when status() changes.
  Overlay(boost::asio::any_io_executor control, std::function<void()> on_change);
  ~Overlay();
  Overlay(const Overlay&) = delete;
  Overlay& operator=(const Overlay&) = delete;

  /// Replaces the desired state and applies it in the background.
  void set_desired(OverlaySpec spec);
  /// Stops reconciling and leaves the kernel state in place. Direct routes return to the tunnel,
  /// because nothing would probe them.
  void stop();

  struct Status {
    bool ready = false;                                // the desired state is applied
    std::string error;                                 // the last error or route conflict, if any
    std::uint64_t repairs = 0;                         // the number of repairs
    std::map<std::string, unsigned> container_counts;  // local containers, by network
    std::chrono::microseconds duration{0};             // the duration of the last update
    std::string refusal;  // the route conflict that keeps the tunnel from being created, if any
    std::optional<std::vector<LocalContainer>> containers;  // empty until the first check
    std::vector<PathProblem> routing_problems;
    /// What would drop direct traffic. Empty until it is checked, and without direct routing.
    std::optional<std::vector<PathProblem>> direct_problems;
  };
  const Status& status() const noexcept;

 private:
  class Impl;
  std::shared_ptr<Impl> impl_;
};

}  // namespace muster::network
